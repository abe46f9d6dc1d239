# The specs outside the conformance suite that do not run: a reason, and regular expressions for their names.
# The first reason that matches applies.
"They test Windows or a cloud.":
  - \[sig-(windows|cloud-provider)
  - Multi-AZ Clusters
  - gce-localssd
"They test storage drivers other than ours, each with all patterns of volumes.":
  - (In-tree|CSI) Volumes .*\[Driver
"They need a feature gate that is not stable yet.":
  - \[(Alpha|Beta)\]
"They need a cluster that was prepared for a feature.":
  - '\[Feature:(?!VolumeSnapshotDataSource)'
"They stop or restart nodes and components over SSH, or upstream marks them as flaky.":
  - \[(Disruptive|Flaky)\]
"They need SSH from the suite to the nodes.":
  - SSH should SSH
  - crictl should
  - Flexvolumes
"They need a kernel with AppArmor.":
  - AppArmor load
"They run `mkfs.ext4` on a node, and the lab's machines do not have it.":
  - blockfswithformat
  - PersistentVolumes-expansion loopback
"The kubelet does not format local block devices.":
  - blockfswithoutformat
"They need a node without a seccomp filter of its own, which only virtual machines are.":
  - seccomp (unconfined|default which is unconfined)
"It needs a kernel with links of the type `dummy`.":
  - PrivilegedPod .*should enable privileged commands
"They need upstream's example of a volume populator, which is not among the suite's programs.":
  - any volume data source
"It needs a name server on the internet.":
  - Forward PTR lookup
"It needs a runtime handler with the name `test-handler` on the nodes.":
  - RuntimeClass with scheduling with taints
