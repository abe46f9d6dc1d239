"""Causes faults in tests: killed processes, failed requests and odd values, on virtual time."""
