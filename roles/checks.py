"""Short end-to-end checks at the end of each deployment. They create nothing.

The cluster's DNS must give every machine the correct answer at its Service address. This answer needs etcd, apiserver,
controllers, scheduler, kubelets, containerd, the overlay network, kube-proxy and the DNS server.

With `cni: none`, pods may be unable to start. A node must then be Ready only if a plugin has configured it.
"""

import shlex

from k8sfromscratch.machine_tool.layout import (
    API_PORT,
    PKI,
)
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.services import healthy
from k8sfromscratch.provisioning.operations.units import http_check

WAIT_S = 90


@role("Checks")
def node_ready(machine: Machine) -> None:
    """Waits until this machine's node is Ready. Call it on all machines, after `node`."""
    plugins = () if machine.settings.cni == "flannel" else ("/etc/cni/net.d",)
    healthy(
        "This machine's node is Ready", Check("kubelet.service", shlex.join(("node", machine.name, *plugins)), WAIT_S)
    )


@role("Checks")
def checks(machine: Machine) -> None:
    """Waits until the API's address and the cluster's DNS work. Call it on all machines, after `node_ready`."""
    settings, data = machine.settings, machine.data
    if machine.is_master and settings.api_virtual_address:
        url = f"https://{settings.api_virtual_address}:{API_PORT}/readyz"
        healthy("The API answers at the address that moves", http_check("api-address", url, ca=f"{PKI}/ca.crt"))
    if settings.cni == "flannel" and settings.addons.dns:
        query = ("dns", data.dns_address, f"kubernetes.default.svc.{settings.cluster_domain}", data.api_service_address)
        unit = "kubelet.service" if settings.control_plane == "compact" else "kube-proxy.service"
        healthy("The cluster's DNS answers by its Service address", Check(unit, shlex.join(query), WAIT_S))
