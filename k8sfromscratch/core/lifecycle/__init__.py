"""Decisions of the provisioner about a running cluster: the order of steps, and when a step is safe."""
