# The specs that fail for a known reason: the reason, and regular expressions for their names.
"It lists the health checks of the Go program's internal parts, such as its informers. Our apiserver has other parts.":
  - health handlers should contain necessary checks
"The reclaim policy `Recycle` is deprecated, and not supported.":
  - when invoking the Recycle reclaim policy
"Its driver needs an attachment that it no longer declares. Our controller can delete it before the kubelet has mounted the volume.":
  - When CSIDriver AttachRequired changes from true to false
"Without its replacement of kube-proxy, Cilium has no host ports. It fails with upstream's components too.":
  - HostPort validates that there is no conflict
"Cilium denies the pod that the second `ipBlock` allows. It fails with upstream's components too.":
  - IP overlapping both IPBlock.CIDR and IPBlock.Except
"Cilium applies new labels of a pod within 30 s (`identity-max-jitter`). It fails with upstream's components too.":
  - should deny ingress access to updated pod
"It compares whole objects. The items of our JSON lists also contain their kind.":
  - should NOT be requested by client-go's List method
"The pod's cgroup has only the limits of `spec.resources`, and not the sum of its containers' limits.":
  - pod-level resize with limits add
"Only a pod with `spec.resources` reports `status.allocatedResources`.":
  - pod-level resize with requests and limits add
"A quota of an extended resource counts only the requests of pods. That of the device class also counts claims.":
  - extended resource with resource quota
