"""kube-controller-manager: runs all controllers of a cluster.

`controllers`    which changes concern a controller, and which objects it reads
`decisions` what the controller decides: the steps of a plan
`runner`         calls this function for each changed object; `executor` sends the steps to the apiserver

The controllers handle:

- workloads: Deployment, ReplicaSet, ReplicationController, DaemonSet, StatefulSet, Job, CronJob
- services: Endpoints, EndpointSlices, mirroring of Endpoints, addresses of load balancers; hints for
  `trafficDistribution` and for Topology Aware Routing (`service.kubernetes.io/topology-mode: Auto`)
- nodes: lifecycle, eviction by taints, address ranges of pods, cache times of kubelets
- service accounts, tokens in Secrets, the root CA, aggregated roles; approval, signing and cleanup of certificates
- the bootstrap signer and the token cleaner, if `--controllers` names them
- garbage collection, cleanup of pods, finished Jobs and namespaces; disruption budgets
- resource quotas, also for the devices of a class (`CLASS.deviceclass.resource.k8s.io/devices`)
- HorizontalPodAutoscalers: all metric types, scaling to zero, behavior and tolerances, any target with a scale
  subresource
- StorageVersionMigrations, for custom resources and for new encryption keys
- persistent volumes: binding of claims, phases, requests to provisioners, default class, protection, ephemeral volumes,
  attachment to nodes, expansion
- ResourceClaims from templates, their release after the pods have ended, and eviction by taints of devices
"""
