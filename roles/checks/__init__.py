"""Short end-to-end check at the end of each deployment. `tests/e2e/lab` contains detailed tests.

Every node must be Ready, the add-ons' pods must be available, and the cluster's DNS must give every machine the correct
answer at its Service address. This answer needs etcd, apiserver, controllers, scheduler, kubelets, containerd, the overlay network, kube-proxy and the DNS
server. The checks create nothing, so a second run changes nothing.

With `cni: none`, pods may be unable to start. A node must then be Ready only if a plugin has configured it.
"""

import shlex

from pyinfra.context import host

from k8sfromscratch.roles.addons import DIRECTORY, SCRIPT
from k8sfromscratch.roles.api_address import UNIT as API_ADDRESS_UNIT
from k8sfromscratch.roles.lib.cluster import API_PORT, get_setting, masters, node_of
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.role import name_kubeconfig_at_end, role, select_defaults
from k8sfromscratch.roles.lib.services import build_http_check, healthy
from k8sfromscratch.roles.lib.settings import read_setting, uses_flannel
from k8sfromscratch.roles.pki import authority

CNI_CONFIGURATIONS = "/etc/cni/net.d"


@role(
    "Checks",
    data_defaults=select_defaults(
        "addons", "api_service_address", "api_virtual_address", "cluster_domain", "cni", "dns_address", "patience"
    ),
)
def checks() -> None:
    """Waits until this machine's node, the cluster's DNS and the add-ons work. Call it last, on all machines."""
    name_kubeconfig_at_end()
    plugins = () if uses_flannel() else (CNI_CONFIGURATIONS,)
    ready = {"kubelet.service": shlex.join(("node", node_of(host).name, *plugins))}
    healthy(name="This machine's node is Ready", units=ready, timeout_s=90)
    if "masters" in host.groups and (address := get_setting("api_virtual_address")):
        api = {API_ADDRESS_UNIT: build_http_check(f"https://{address}:{API_PORT}/readyz", ca=authority().path)}
        healthy(name="The API answers at the address that moves", units=api)
    if not uses_flannel():
        return
    if read_setting("addons").dns:
        domain = f"kubernetes.default.svc.{host.data.cluster_domain}"
        dns = {"kube-proxy.service": shlex.join(("dns", host.data.dns_address, domain, host.data.api_service_address))}
        healthy(name="The cluster's DNS answers by its Service address", units=dns, timeout_s=90)
    if node_of(host) == masters()[0]:
        addons = {"kubelet.service": shlex.join(("run", PYTHON, SCRIPT, "--ready", DIRECTORY))}
        healthy(name="The add-ons' pods are available", units=addons, timeout_s=120)
