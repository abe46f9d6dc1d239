"""Decisions of the cluster's DNS server: its Corefile, messages, the records of Services and pods, and its plugins."""
