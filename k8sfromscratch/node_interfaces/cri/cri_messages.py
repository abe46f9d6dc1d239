"""Messages of CRI v1 that the kubelet and our runtimes use: names, types and numbers of the fields in `runtime.v1`.

The field numbers define the wire format. protobuf ignores received fields that `proto/cri.proto` lacks. Enumerations are
defined as int32, which has the same wire format. The constants below are their values. Source: the Container Runtime
Interface, package runtime.v1 (compared with the descriptor in containerd 1.6, and newer fields with cri-api 0.36).
"""

from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

PROTOCOLS = {"TCP": 0, "UDP": 1, "SCTP": 2}
MOUNT_PROPAGATIONS = {"None": 0, "HostToContainer": 1, "Bidirectional": 2}
PROFILE_TYPES = {"RuntimeDefault": 0, "Unconfined": 1, "Localhost": 2}
NAMESPACE_POD, NAMESPACE_CONTAINER, NAMESPACE_NODE, NAMESPACE_TARGET = 0, 1, 2, 3
GROUPS_MERGE, GROUPS_STRICT = 0, 1
SANDBOX_READY = 0
CGROUP_DRIVERS = {"systemd": 0, "cgroupfs": 1}
CONTAINER_CREATED, CONTAINER_RUNNING, CONTAINER_EXITED = 0, 1, 2


messages = load_proto("cri")
