"""Helpers for tests and benchmarks: programs, runtimes, fakes, faults, checks, and simulations of etcd."""
