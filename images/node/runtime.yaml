# The container runtime and the reference plugins of CNI.
packages: [containerd, crun, runc, containernetworking-plugins]
keep:
  - usr/bin/containerd
  - usr/bin/containerd-shim-runc-v2
  - usr/bin/crun
  - usr/bin/ctr
  - usr/sbin/runc
  - usr/lib/cni
commands:
  bin/containerd: usr/bin/containerd
  bin/containerd-shim-runc-v2: usr/bin/containerd-shim-runc-v2
  bin/crun: usr/bin/crun
  bin/runc: usr/sbin/runc
scripts:
  # Beside a containerd of the machine, ours has another socket.
  bin/ctr: |
    [ ! -e /etc/systemd/system/kfs-containerd.service ] || : "${CONTAINERD_ADDRESS:=/run/k8sfromscratch-containerd/containerd.sock}"
    CONTAINERD_ADDRESS=${CONTAINERD_ADDRESS:-/run/containerd/containerd.sock} exec {root}/usr/bin/ctr "$@"
