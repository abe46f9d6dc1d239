"""Benchmarks on empty machines that are reached with the provider `ssh`, as a user's own are."""
