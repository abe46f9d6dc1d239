"""Scheduling decisions: selects a node for each pod, and reports why the other nodes do not fit.

`pod` reads the fields that matter from a pod, and `cluster` keeps all nodes as numpy arrays. `filters`, `pod_affinity`
and `topology_spread` check all nodes at once, `scores` ranks them, and `algorithm` applies them in upstream's order.
`storage` keeps claims and volumes, and `volume_filters` finds the nodes that reach a pod's volumes.
`preemption` selects pods to evict, and `nominations` reserves their resources for the pod that evicted them. `queue`
orders the pending pods. `template_cache` and `domain_counts` keep results between decisions.
"""
