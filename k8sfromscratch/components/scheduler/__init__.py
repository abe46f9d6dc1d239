"""kube-scheduler: selects a node for each pod. `decisions` makes the decisions."""
