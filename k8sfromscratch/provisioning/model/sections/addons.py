"""The switches of the add-ons."""

from pydantic import Field

from k8sfromscratch.provisioning.model.sections.section import Section


class Addons(Section):
    """An add-on that is turned off is removed from the cluster. Volumes and the user's objects stay."""

    dns: bool = Field(True, description="the cluster's DNS server")
    local_path: bool = Field(True, description="the default storage class, whose volumes are on the nodes' disks")
    load_balancer: bool = Field(True, description="the pool of addresses for Services of type LoadBalancer")
    gateway_api: bool = Field(True, description="the definitions of the Gateway API")
    ingress: bool = Field(True, description="the controller for Ingresses and Gateways")
    metrics: bool = Field(True, description="the API metrics.k8s.io, for `kubectl top` and autoscalers")
    service_sla: bool = Field(True, description="the definition and the permissions for ServiceSLAs")
