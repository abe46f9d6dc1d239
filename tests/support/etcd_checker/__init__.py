"""Runs an etcd cluster while faults occur, and checks that its responses are consistent."""
