"""The file with which the container runtimes and `reboot --update` use an HTTP proxy.

Pods and our components do not use it. The URL of a proxy can contain a password. It is therefore in a private file, and
not in a unit.
"""

from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import File

ENVIRONMENT_FILE = "/etc/kubernetes/proxy.env"


def _list_proxies(machine: Machine) -> dict[str, str]:
    """Returns the proxy of each scheme that has one."""
    plain = machine.settings.http_proxy
    return {scheme: url for scheme, url in (("http", plain), ("https", machine.settings.https_proxy or plain)) if url}


def list_direct_hosts(machine: Machine) -> list[str]:
    """Returns the entries of NO_PROXY: the user's, and all names and addresses of the cluster."""
    settings = machine.settings
    cluster = [
        *("localhost", "127.0.0.1", "::1", ".svc", f".{settings.cluster_domain}"),
        *map(str, (*settings.pod_ranges, *settings.service_ranges)),
        machine.data.api_address,
        str(settings.api_virtual_address or ""),
        *(host for node in machine.deployment.machines for host in (node.name, node.dns_name, node.address, *node.ips)),
    ]
    return list(dict.fromkeys(filter(None, [*machine.settings.no_proxy, *cluster])))


def build_environment_files(machine: Machine) -> list[File]:
    """Returns the file with the variables for containerd and dockerd, or no file."""
    if not (proxies := _list_proxies(machine)):
        return []
    variables = {f"{scheme.upper()}_PROXY": url for scheme, url in proxies.items()}
    variables["NO_PROXY"] = ",".join(list_direct_hosts(machine))
    return [File(ENVIRONMENT_FILE, "".join(f"{name}='{value}'\n" for name, value in variables.items()))]
