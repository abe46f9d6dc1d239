"""HorizontalPodAutoscaler: computes the number of replicas from metrics.

    scale + metrics ─► proposals ─► stabilization ─► policies ─► minReplicas, maxReplicas ─► new scale, status, events
                       one for      recent           how fast
                       each metric  proposals        it may change

| module       | decision                                                                                         |
|--------------|--------------------------------------------------------------------------------------------------|
| `samples`    | reads the answers of metrics.k8s.io, custom.metrics.k8s.io and external.metrics.k8s.io           |
| `pod_usage`  | replicas from a value of each pod (Resource, ContainerResource, Pods); unready and missing pods  |
| `totals`     | replicas from one value for all pods (Object, External)                                          |
| `proposals`  | one metric of the specification: its proposal, and its entry in the status                       |
| `behavior`   | stabilization and scaling policies                                                               |
| `report`     | conditions and events                                                                            |
| `horizontal` | the plan for one autoscaler                                                                      |

The basic rule is `replicas = ceil(current × usage / target)`. If the usage differs from the target by less than the
tolerance, the size stays. Source: pkg/controller/podautoscaler.
"""
