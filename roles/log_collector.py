"""Role of all nodes: sends their logs to a central store, if the cluster's `log_endpoint` names one."""

from urllib.parse import urlsplit

from k8sfromscratch.components.log_collector.config import LogCollectorFlags
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.services import removed_services, services
from k8sfromscratch.provisioning.operations.units import component

CREDENTIALS = "/etc/kubernetes/log-collector.credentials"
"""All users of a machine can read a unit and the arguments of its process."""


@role("Log collector")
def log_collector(machine: Machine) -> None:
    """Runs or removes the collector of logs. Call it on all machines, after `node`."""
    if not machine.settings.log_endpoint:
        removed_services("No log collector", "log-collector.service")
        return
    access = machine.kubeconfig("kubelet")  # a kubelet may read the pods of its node
    url = urlsplit(machine.settings.log_endpoint)
    credentials, _, server = url.netloc.rpartition("@")
    logins = [File(CREDENTIALS, credentials)] if credentials else []
    flags = LogCollectorFlags(
        endpoint=url._replace(netloc=server).geturl(),
        credentials_file=CREDENTIALS if credentials else "",
        kubeconfig=access.path,
        node_name=machine.name,
    )
    inputs = [machine.pki.authority(), access, *logins]
    services("log-collector", component(machine, "log-collector", "Sends logs to a central store", flags, inputs))
