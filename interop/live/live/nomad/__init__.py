"""A Nomad cluster with real clients and tasks, its applications and its faults."""
