"""Plays faults on real clusters of Kubernetes and Nomad, and records what they report. See README.md."""
