"""flanneld: connects the pods of all nodes with a VXLAN overlay, and enforces NetworkPolicies.

Users expect policies from the network plugin. Here they need 1 MB on each node, and 26 MB as a separate process.
"""
