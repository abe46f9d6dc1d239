"""Checks all machines before any of them is changed: `checks` is the procedure, and `observed_cluster` reads the cluster."""
