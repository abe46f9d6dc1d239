"""Observes a running system for a test: linearizability, mounts, pods, metrics and executed instructions."""
