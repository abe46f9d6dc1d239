"""Simulated pods, which run no containers: their state, logs and load, and the faults that their clients meet.

The simulated nodes of `kfs up` use this package (`components.kubelet.simulated.kubelet`).
"""
