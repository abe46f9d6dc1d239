"""Role of all nodes: sends their logs to a central store, if the cluster's `log_endpoint` names one."""

from k8sfromscratch.components.log_collector.config import LogCollectorFlags
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.services import removed_services, services
from k8sfromscratch.provisioning.operations.units import component


@role("Log collector")
def log_collector(machine: Machine) -> None:
    """Runs or removes the collector of logs. Call it on all machines, after `node`."""
    if not machine.settings.log_endpoint:
        removed_services("No log collector", "log-collector.service")
        return
    access = machine.kubeconfig("kubelet")  # a kubelet may read the pods of its node
    flags = LogCollectorFlags(endpoint=machine.settings.log_endpoint, kubeconfig=access.path, node_name=machine.name)
    inputs = [machine.pki.authority(), access]
    services("log-collector", component(machine, "log-collector", "Sends logs to a central store", flags, inputs))
