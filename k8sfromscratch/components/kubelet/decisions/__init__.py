"""Decisions of the kubelet that several of its packages need, such as admission.

`components.kubelet` observes the runtime, calls these functions and executes the results.
"""
