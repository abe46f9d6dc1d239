# The differences between the record and our kubelet that are no faults.
#
# `upstream`, `ours` or `both` is a regular expression for the lines of a summary. Matches get the `replacement`. Without
# one, the lines are ignored. `scenarios` limits a rule to these.

- reason: Since 1.35, these events no longer repeat the container's name (pkg/kubelet/kuberuntime).
  upstream: 'Created container: \S+$'
  replacement: Container created
- reason: The same.
  upstream: 'Started container \S+$'
  replacement: Container started
- reason: Since 1.35, the kubelet checks whether a pod may use an image of the node (KEP-2535).
  upstream: already present on machine$
  replacement: already present on machine and can be accessed by the pod
- reason: Since 1.35, upstream ends on a machine with cgroup v1 by default. We support both versions.
  upstream: Warning CgroupV1
- reason: >-
    Upstream removes the earlier runs of init containers and of ended pods, and 1.34 then loses their last state.
    With the gate RestartAllContainersOnContainerExits, later releases keep it (pkg/kubelet/kubelet_pods.go).
  both: '^(gone|phase Succeeded): \w+\.lastState=|: (init|side)\.lastState='
- reason: Our messages about a probe that cannot run omit gRPC's status code.
  upstream: 'rpc error: code = Unknown desc = '
  replacement: ''
- reason: Our message names the missing port, and not the function of Go that fails to parse it.
  upstream: 'strconv.Atoi: parsing "missing": invalid syntax'
  replacement: container app has no port named 'missing'
- reason: A slow machine notices the second exit only after its delay of 10 s.
  scenarios: [init-crash-loop]
  both: Warning BackOff
- reason: Since 1.35, a resize has an event at its start too, and both events name the generation (KEP-1287).
  ours: Normal ResizeStarted
- reason: The same.
  ours: ',"generation":\d+'
  replacement: ''
