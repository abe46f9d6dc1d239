"""kubelet: runs the pods of its node with a container runtime.

`node`         registers the node, reports its status, and admits pods
`pods`         starts one `pod_worker` for each pod: `pod_observer` reads the state, `pods.decisions.plan` decides,
               `pod_actions` and `pod_reporter` act
`images`, `volumes`, `probes`, `sources`   what the workers need: images, files, checks, and the objects that pods name
`server`       logs, exec and metrics, for the apiserver and for monitoring
`simulated`    nodes that run no containers, for `kfs up`
"""
