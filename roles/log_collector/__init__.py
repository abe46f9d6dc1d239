"""Role of all nodes: sends their logs to a central store, if the cluster's `log_endpoint` names one."""

from pyinfra.context import host

from k8sfromscratch.components.log_collector.config import LogCollectorFlags
from k8sfromscratch.roles.lib.cluster import get_setting, node_of
from k8sfromscratch.roles.lib.component import component_unit
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import removed_services, services
from k8sfromscratch.roles.pki import authority, kubeconfig

UNIT = "log-collector.service"


@role("Log collector", data_defaults=select_defaults("log_collector_flags", "log_endpoint"))
def log_collector() -> None:
    """Runs or removes the collector of logs. Call it on all machines, after `node`."""
    endpoint = get_setting("log_endpoint")
    if not endpoint:
        removed_services(name="No log collector", units=[UNIT])
        return
    own_node = node_of(host)
    # The role `node` writes this file. A kubelet may read the pods of its node.
    access = kubeconfig(
        f"kubelet-{own_node.name}", user=f"system:node:{own_node.name}", at="/etc/kubernetes/kubelet.kubeconfig"
    )
    flags = LogCollectorFlags(endpoint=endpoint, kubeconfig=access.path, node_name=own_node.name)
    text = component_unit(
        "log-collector",
        "log_collector",
        argv=flags.argv(),
        reads=[authority(), access],
        description="Sends logs to a central store",
    )
    services(name="log-collector", units={UNIT: text})
