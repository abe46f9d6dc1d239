"""Random scenarios for each controller. They are plain data, so that a program can shorten and print them.

seed ──► `workloads`, `batch`, `cluster` ──► `Case` ──► `search`: both control planes ──► a small case that differs
"""
