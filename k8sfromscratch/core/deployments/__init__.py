"""The revisions and sizes of a Deployment's ReplicaSets."""
