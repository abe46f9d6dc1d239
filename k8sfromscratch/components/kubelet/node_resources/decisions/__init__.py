"""Decides which processors, memory nodes and devices of a machine a container gets.

    cpu_topology ─► cpu_selection ─► cpu_policy ─► state file (cpu_checkpoint) and the container's cpuset

A node has these decisions only if its kubelet's policies demand them. Without them, containers use all processors.
"""
