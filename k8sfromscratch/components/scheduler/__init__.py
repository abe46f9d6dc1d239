"""kube-scheduler: selects a node for each pod. `core.scheduler` makes the decisions."""
