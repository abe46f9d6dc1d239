"""Command line flags of the Ingress controller. Their names are those of ingress-nginx."""

from pydantic import Field

from k8sfromscratch.component_base.flags import Flags
from k8sfromscratch.core.network.ingress.classes import CONTROLLER_CLASS


class IngressFlags(Flags):
    kubeconfig: str = Field("", description="kubeconfig file; without one, the pod's service account is used")
    controller_class: str = Field(
        CONTROLLER_CLASS, description="serves Ingresses whose IngressClass has this `spec.controller`"
    )
    publish_service: str = Field(
        "", description="NAMESPACE/NAME of the Service whose addresses are written into the status of Ingresses"
    )
    election_id: str = Field(
        "ingress-nginx-leader", description="name of the lease; only its holder writes statuses and events"
    )
    http_port: int = Field(80, ge=1, le=65535, description="port for HTTP")
    https_port: int = Field(443, ge=1, le=65535, description="port for HTTPS")
    healthz_port: int = Field(10254, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns them off")
    nginx: str = Field("/usr/sbin/nginx", description="the program nginx")
    directory: str = Field("/tmp/nginx", description="directory for the configuration, certificates and passwords")
