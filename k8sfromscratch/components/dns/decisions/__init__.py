"""Decisions of the cluster's DNS server: its Corefile, the records of Services and pods, and its plugins."""
