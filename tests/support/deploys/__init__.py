"""Runs deploys with pyinfra's API on simulated hosts."""
