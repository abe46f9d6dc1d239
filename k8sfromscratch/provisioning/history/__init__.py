"""The history of a cluster's deployments, the refusal of outdated files, and what a saved plan is bound to."""
