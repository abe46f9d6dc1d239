"""Decisions of the kubelet about pods: admission, the next actions, the status, and the configuration of containers.

`components.kubelet` observes the runtime, calls these functions and executes the results.
"""
