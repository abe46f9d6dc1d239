"""Short end-to-end check at the end of each deployment. `tests/e2e/lab` contains detailed tests.

Every node must be Ready, the add-ons' pods must be available, and the cluster's DNS must give every machine the correct
answer at its Service address. This answer needs etcd, apiserver, controllers, scheduler, kubelets, containerd, the overlay network, kube-proxy and the DNS
server. The checks create nothing. They only move replicas of an add-on that share a node (`addon_pods`).

With `cni: none`, pods may be unable to start. A node must then be Ready only if a plugin has configured it.
"""

import shlex
from collections.abc import Generator
from contextlib import suppress
from functools import partial

from pyinfra.api import operation
from pyinfra.context import host, state

from k8sfromscratch.core.lifecycle.addon_pods import describe
from k8sfromscratch.provisioning.plan import CLUSTER
from k8sfromscratch.roles.api_address import UNIT as API_ADDRESS_UNIT
from k8sfromscratch.roles.checks.addon_pods import read_addon_pods, settle
from k8sfromscratch.roles.lib.cluster import API_PORT, get_setting, node_of
from k8sfromscratch.roles.lib.nodes import change_node
from k8sfromscratch.roles.lib.pending import get_pending, is_rolling
from k8sfromscratch.roles.lib.plan import announce, is_dry_run
from k8sfromscratch.roles.lib.remote import StepFailed, build_failure
from k8sfromscratch.roles.lib.role import name_kubeconfig_at_end, role, select_defaults
from k8sfromscratch.roles.lib.services import build_http_check, get_patience, healthy
from k8sfromscratch.roles.lib.settings import read_setting, uses_flannel
from k8sfromscratch.roles.lib.tasks import list_connected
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
    if "masters" in host.groups:
        addons_in_place(name="The add-ons' pods are available")
    if read_setting("addons").dns:
        domain = f"kubernetes.default.svc.{host.data.cluster_domain}"
        dns = {"kube-proxy.service": shlex.join(("dns", host.data.dns_address, domain, host.data.api_service_address))}
        healthy(name="The cluster's DNS answers by its Service address", units=dns, timeout_s=90)


@operation()
def addons_in_place() -> Generator[str, None, None]:
    """The first master of this run does the work. While restarts are pending, the role `rollout` does it after them."""
    master, deployed = list_connected("masters")[0], {node_of(each).name for each in list_connected()}
    if master.name != host.name:
        return
    ask = partial(change_node, master)
    if is_dry_run():
        with suppress(StepFailed):  # the role `addons` announces that the apiserver does not respond
            for workload, _ in read_addon_pods(ask, deployed).list_crowded():
                _announce_move(describe(workload))
    elif state.is_executing and is_rolling():
        get_pending().cluster_checks.append(partial(settle, ask, deployed, get_patience()))
    elif state.is_executing:
        try:
            for moved in settle(ask, deployed, get_patience()):
                _announce_move(moved)
                yield "true"  # pyinfra counts a command as a change
        except StepFailed as error:
            yield build_failure(str(error))


def _announce_move(workload: str) -> None:
    announce("move", f"a pod of {workload}", "it shares its node with another", machine=CLUSTER)
