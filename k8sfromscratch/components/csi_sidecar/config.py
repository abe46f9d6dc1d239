"""Command line flags of the sidecar for CSI drivers."""

from pydantic import Field, model_validator

from k8sfromscratch.component_base.flags import Flags


class SidecarFlags(Flags):
    """csi-sidecar runs next to a CSI driver. It registers the driver at the kubelet, creates, attaches, extends and
    deletes its volumes, and creates snapshots.
    """

    kubeconfig: str = Field("", description="kubeconfig file; without one, the pod's service account is used")
    csi_address: str = Field("/csi/csi.sock", description="path of the driver's socket")
    kubelet_registration_path: str = Field(
        "", description="path of the driver's socket on the node; without one, the driver is not registered"
    )
    plugin_registration_path: str = Field(
        "/registration", description="directory that is the kubelet's plugins_registry on the node"
    )
    node_name: str = Field("", description="node on which this process runs")
    node_deployment: bool = Field(
        False, description="manage only the volumes of --node-name; the driver runs on each node with its own volumes"
    )
    controller: bool = Field(True, description="manage volumes; false if another process does this")
    enable_capacity: bool = Field(
        False,
        description="report free space as CSIStorageCapacity objects; the CSIDriver needs `storageCapacity: true`",
    )
    capacity_namespace: str = Field("kube-system", description="namespace of the CSIStorageCapacity objects")
    leader_elect: bool = Field(False, description="take part in leader election before managing volumes")
    leader_elect_resource_namespace: str = Field("kube-system", description="namespace of the Lease")
    bind_address: str = Field("0.0.0.0", description="address of /healthz and /metrics")
    health_port: int = Field(0, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns it off")

    @model_validator(mode="after")
    def _check_node(self) -> "SidecarFlags":
        if self.node_deployment and not self.node_name:
            raise ValueError("--node-deployment requires --node-name")
        if self.node_deployment and self.leader_elect:
            raise ValueError("--node-deployment needs no --leader-elect: each node has its own volumes")
        return self
