"""Measures how the work and the memory of components grow with the cluster, without a clock."""
