"""Checks all machines before any of them is changed: `checks` is the procedure, and `survey` reads the cluster."""
