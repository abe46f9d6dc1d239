"""kube-scheduler: selects a node for each pod. `components.scheduler.decisions` makes the decisions."""
