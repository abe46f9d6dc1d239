# The specs outside the conformance suite that do not run: a reason, and regular expressions for their names.
# The first reason that matches applies.
"They test Windows or a cloud.":
  - \[sig-(windows|cloud-provider)
  - Multi-AZ Clusters
  - gce-localssd
"They test storage drivers other than ours, each with all patterns of volumes.":
  - (In-tree|CSI) Volumes .*\[Driver
"They need a feature gate that is off by default in Kubernetes 1.37.":
  - FeatureGate:(CSIVolumeHealth|ContainerStopSignals|CoordinatedLeaderElection|DRAResourcePoolStatus|GenericWorkload)\]
  - FeatureGate:PodLogsQuerySplitStreams\]
"They need a kernel with SCTP, which the lab's host lacks.":
  - Feature:SCTPConnectivity
"They read an OOM score below 0, which needs CAP_SYS_RESOURCE. The lab's host lacks it.":
  - guaranteed qos - 1 container .*cpu & mem restart
  - guaranteed qos - 1 container .*(cpu restart resizing (only )?(pod-level )?cpu|mem restart resizing (only )?(pod-level )?(cpu &|mem))
"They need nodes with Windows.":
  - Feature:Windows
  - Microsoft-Windows-Security-SPP
"They need nodes that enforce SELinux, which the preflight refuses.":
  - Feature:SELinux
"They need a storage driver with VolumeAttributesClasses, XFS, group snapshots or metadata of snapshots. Ours have none.":
  - ^External.*Feature:(VolumeAttributesClass|VolumeSourceXFS|volumegroupsnapshot|snapshotmetadata)
"They need the cluster autoscaler of a cloud.":
  - Feature:Cluster(SizeAutoscaling|ScaleUpBypassScheduler)
"They need the add-on kube-dns-autoscaler, which we do not install.":
  - Feature:KubeDNSAutoscaler
"They need the add-on node-problem-detector, which we do not install.":
  - Feature:NodeProblemDetector
"They need NVIDIA's devices.":
  - Feature:GPUDevicePlugin
"They need a cloud's disks.":
  - Feature:StorageProvider
"They upgrade the cluster with the scripts of Google Compute Engine.":
  - Feature:(StatefulUpgrade|BoundServiceAccountTokenVolume|KubeProxyDaemonSetMigration)
"They need the images of CockroachDB, MySQL and ZooKeeper.":
  - Feature:StatefulSet\]
"They need the internet.":
  - Feature:Networking-(IPv4|IPv6|DNS)
"They measure speed or memory on a large cluster. Speed belongs in the benchmarks.":
  - Feature:(Networking-Performance|PerformanceDNS|(Regular|Experimental)ResourceUsageTracking)
"It expects the finalizer with which a cloud's controller deletes its load balancer. Ours, like MetalLB, has nothing to delete.":
  - load balancer cleanup finalizer
"They need beta versions of an API, which upstream does not serve by default either.":
  - DynamicResourceAllocation\] with v1beta[12] API
  - FeatureGate:(ClusterTrustBundle|DRADeviceTaintRules)\]
"It needs kube-proxy's mode iptables.":
  - Feature:KubeProxyNFAcct
"It needs the API internal.apiserver.k8s.io, which is alpha.":
  - Feature:StorageVersionAPI
"It needs a credential provider on the nodes, which upstream builds for its own test clusters.":
  - Feature:KubeletCredentialProviders
"It needs a cluster of kind.":
  - Feature:Kind\]
"It needs volumes of the type gitRepo, which upstream has turned off.":
  - (?i)git ?_?repo.*Feature:OffByDefault
"They stop or restart nodes and components over SSH, or upstream marks them as flaky.":
  - \[(Disruptive|Flaky)\]
"They need SSH from the suite to the nodes.":
  - SSH should SSH
  - crictl should
  - NodeLogQuery\] should return the kubelet logs since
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
"They need a runtime handler with the name `test-handler` on the nodes.":
  - RuntimeClass with a configured handler
  - RuntimeClass with scheduling with taints
