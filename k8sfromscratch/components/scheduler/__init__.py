"""kube-scheduler: selects a node for each pod. `decisions` makes the decisions.

Supported: resources, taints, affinity to nodes and pods, topology spread, host ports, images, priority, preemption with
disruption budgets, and scheduling gates. Persistent volumes: node affinity, zones, `WaitForFirstConsumer`,
`ReadWriteOncePod`, storage capacity and limits of CSI drivers.

Devices for ResourceClaims: all request types, CEL selectors, constraints, admin access, taints and tolerations, binding
conditions, partitionable devices, capacity that several claims share, and extended resources.
"""
