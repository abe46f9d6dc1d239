"""The one way in which commands stop pods: record the workloads, disturb a node, and wait until they are back."""
