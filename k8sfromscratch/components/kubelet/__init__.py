"""kubelet: runs the pods of its node with a container runtime.

`node`         registers the node, reports its status, and admits pods
`pods`         starts one `pod_worker` for each pod: `pod_observer` reads the state, `pods.decisions.plan` decides,
               `pod_actions` and `pod_reporter` act
`images`, `volumes`, `probes`, `sources`   what the workers need: images, files, checks, and the objects that pods name
`server`       logs, exec and metrics, for the apiserver and for monitoring
`simulated`    nodes that run no containers, for `kfs up`

Among other things, the kubelet supports:

- private images with pull secrets, credential providers (without `tokenAttributes`), or the node's
  `/var/lib/kubelet/config.json`
- `kubectl debug`: ephemeral containers that see the processes of their target; pods with access to their node
- init and sidecar containers, restart rules for exit codes, probes, hooks, resources, security contexts, AppArmor,
  sysctls
- environment variables from all sources, also from files of other containers
- limits of memory and processor time for a whole pod; resizing a running pod (`kubectl patch --subresource=resize`)
- RuntimeClasses, huge pages, trust bundles, pod certificates, and graceful node shutdown
- persistent volumes as file systems with `fsGroup`, or as block devices
- cgroup v1 and v2 with the drivers cgroupfs and systemd
- metrics of containers at `/metrics/resource`, `/metrics/cadvisor` and `/stats/summary`

A KubeletConfiguration can also have `tracing`. Values such as `enableServer: false` are rejected, and so are
`featureGates` that differ from the defaults.
"""
