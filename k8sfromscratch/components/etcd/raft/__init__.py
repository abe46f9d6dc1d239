"""Raft: keeps the logs of all members of an etcd cluster equal. It has no clock, network or disk.

`node` is the interface, and `engine.replica` calls it. References such as §5.3 are sections and figures of "In Search
of an Understandable Consensus Algorithm" (Ongaro and Ousterhout, extended version). "Thesis" is Diego Ongaro's
"Consensus: Bridging Theory and Practice".
"""
