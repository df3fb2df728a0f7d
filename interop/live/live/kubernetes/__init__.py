"""A cluster with real kubelets and containers, its applications and its faults."""
