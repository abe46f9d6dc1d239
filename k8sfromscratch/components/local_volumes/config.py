"""Command line flags of the provisioner for local volumes."""

from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER
from k8sfromscratch.component_base.flags import Flags, flag


class ProvisionerFlags(Flags):
    kubeconfig: str = flag("", description="kubeconfig file; without one, the pod's service account is used")
    node_name: str = flag(description="node on which this process runs; it creates volumes only there")
    path: str = flag("/var/lib/k8sfromscratch/volumes", description="directory that contains the volumes")
    erase_deleted: bool = flag(
        False, description="erase deleted volumes after seven days, because the node's kubelet does not"
    )
    provisioner_name: str = flag(LOCAL_PROVISIONER, description="`provisioner` of the StorageClasses to serve")
    bind_address: str = flag("0.0.0.0", description="address of /healthz and /metrics")
    health_port: int = flag(8080, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns it off")
