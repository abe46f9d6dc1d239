"""Command line flags of the provisioner for local volumes."""

from pydantic import Field

from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER
from k8sfromscratch.component_base.flags import Flags


class ProvisionerFlags(Flags):
    kubeconfig: str = Field("", description="kubeconfig file; without one, the pod's service account is used")
    node_name: str = Field(description="node on which this process runs; it creates volumes only there")
    path: str = Field("/var/lib/k8sfromscratch/volumes", description="directory that contains the volumes")
    provisioner_name: str = Field(LOCAL_PROVISIONER, description="`provisioner` of the StorageClasses to serve")
    bind_address: str = Field("0.0.0.0", description="address of /healthz and /metrics")
    health_port: int = Field(8080, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns it off")
