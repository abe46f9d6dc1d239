"""Command line flags of the sidecar for CSI drivers."""

from k8sfromscratch.component_base.flags import Flags, flag


class SidecarFlags(Flags):
    """csi-sidecar runs next to a CSI driver. It registers the driver at the kubelet, creates, attaches, extends and
    deletes its volumes, and creates snapshots.
    """

    kubeconfig: str = flag("", description="kubeconfig file; without one, the pod's service account is used")
    csi_address: str = flag("/csi/csi.sock", description="path of the driver's socket")
    kubelet_registration_path: str = flag(
        "", description="path of the driver's socket on the node; without one, the driver is not registered"
    )
    plugin_registration_path: str = flag(
        "/registration", description="directory that is the kubelet's plugins_registry on the node"
    )
    node_name: str = flag("", description="node on which this process runs")
    node_deployment: bool = flag(
        False, description="manage only the volumes of --node-name; the driver runs on each node with its own volumes"
    )
    controller: bool = flag(True, description="manage volumes; false if another process does this")
    enable_capacity: bool = flag(
        False,
        description="report free space as CSIStorageCapacity objects; the CSIDriver needs `storageCapacity: true`",
    )
    capacity_namespace: str = flag("kube-system", description="namespace of the CSIStorageCapacity objects")
    leader_elect: bool = flag(False, description="take part in leader election before managing volumes")
    leader_elect_resource_namespace: str = flag("kube-system", description="namespace of the Lease")
    bind_address: str = flag("0.0.0.0", description="address of /healthz and /metrics")
    health_port: int = flag(0, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns it off")

    def check(self) -> None:
        if self.node_deployment and not self.node_name:
            raise ValueError("--node-deployment requires --node-name")
        if self.node_deployment and self.leader_elect:
            raise ValueError("--node-deployment needs no --leader-elect: each node has its own volumes")
