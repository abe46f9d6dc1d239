"""Controllers of Deployments, ReplicaSets, DaemonSets, StatefulSets and PodDisruptionBudgets."""
