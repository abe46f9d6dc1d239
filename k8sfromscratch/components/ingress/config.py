"""Command line flags of the Ingress controller. Their names are those of ingress-nginx."""

from k8sfromscratch.component_base.flags import Flags, flag
from k8sfromscratch.core.network.ingress.classes import CONTROLLER_CLASS


class IngressFlags(Flags):
    kubeconfig: str = flag("", description="kubeconfig file; without one, the pod's service account is used")
    controller_class: str = flag(
        CONTROLLER_CLASS, description="serves Ingresses whose IngressClass has this `spec.controller`"
    )
    publish_service: str = flag(
        "", description="NAMESPACE/NAME of the Service whose addresses are written into the status of Ingresses"
    )
    election_id: str = flag(
        "ingress-nginx-leader", description="name of the lease; only its holder writes statuses and events"
    )
    http_port: int = flag(80, ge=1, le=65535, description="port for HTTP")
    https_port: int = flag(443, ge=1, le=65535, description="port for HTTPS")
    healthz_port: int = flag(10254, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns them off")
    nginx: str = flag("/usr/sbin/nginx", description="the program nginx")
    directory: str = flag("/tmp/nginx", description="directory for the configuration, certificates and passwords")
    node_ip: str = flag(
        "",
        description="address of this pod's node; with it, endpoints on nodes that its kube-proxy suspects are avoided",
    )
