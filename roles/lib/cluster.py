"""Information about the cluster for the roles: settings, groups of the inventory, name and address of each host, and
the URL of an apiserver.
"""

from dataclasses import dataclass
from typing import Any

from pyinfra.api.host import Host
from pyinfra.context import host, inventory, state

from k8sfromscratch.provisioning.cluster.sections.addresses import is_ip
from k8sfromscratch.provisioning.cluster.settings import ClusterSettings
from k8sfromscratch.provisioning.dry_run import ABSENCE

API_PORT = 6443
BALANCER_PORT = 6444
_DEFAULTS = ClusterSettings().dump_settings()


def get_setting(name: str) -> Any:
    """Returns a setting of the current host, or the default in `ClusterSettings` if the inventory has no value."""
    default, value = _DEFAULTS[name], getattr(host.data, name, None)
    return default if value is None else value


@dataclass(frozen=True)
class Node:
    """A machine of the cluster: the name of its node and the address at which the other machines reach it."""

    name: str
    address: str
    ips: tuple[str, ...]
    """The addresses that Kubernetes uses, one of each IP family of the cluster."""
    dns_name: str = ""
    """The name from which `address` was resolved, if there is one. The node's certificates contain it."""

    def find_ip(self, version: int) -> str:
        """Returns the address of an IP family, or an empty string if the cluster does not have this family."""
        return next((ip for ip in self.ips if (":" in ip) == (version == 6)), "")


def node_of(host: Host) -> Node:
    """Reads the host's data `node_name`, `node_address` and `node_ips` (see `roles.lib.host_data`)."""
    address = host.data.node_address
    ips = tuple(getattr(host.data, "node_ips", None) or [address])
    return Node(host.data.node_name, address, ips, getattr(host.data, "node_dns_name", None) or "")


def masters() -> list[Node]:
    return [node_of(host) for host in inventory.get_group("masters")]


def nodes() -> list[Node]:
    return [node_of(host) for host in inventory]


def is_absent(host: Host) -> bool:
    """Returns whether this is a dry run, and a real one would first create or start the lab's machine."""
    return getattr(host.data, ABSENCE, None) is not None


def is_unreachable(host: Host) -> bool:
    """Returns whether this run has no connection to the host. Hosts that `--limit` excludes were not tried."""
    return state.is_host_in_limit(host) and (host not in state.activated_hosts or is_absent(host))


def is_rehearsal(machine: Host = host) -> bool:
    """Returns whether the roles only run their checks before a restore (`roles.backup.rehearsal`)."""
    return getattr(getattr(machine, "data", None), "is_rehearsal", None) is True


def uses_balancer() -> bool:
    """Returns whether this machine's components use a local load balancer for the apiservers.

    It is not necessary with a single master, or with an external load balancer. The components of a master use the local
    apiserver.
    """
    return len(masters()) > 1 and not _has_external_balancer() and node_of(host) not in masters()


def _has_external_balancer() -> bool:
    """Returns whether `api_address` is an IP address that no master has. Nodes never depend on a DNS name."""
    own = [get_setting("api_virtual_address"), *(master.address for master in masters())]
    return is_ip(host.data.api_address) and host.data.api_address not in own


def is_monitored() -> bool:
    """Returns whether Prometheus runs in the cluster. All components then serve their metrics to other machines."""
    return bool(get_setting("monitoring"))


def select_apiserver_url() -> str:
    """Returns the URL at which this machine's components reach an apiserver."""
    own_node = node_of(host)
    if own_node in masters():
        return f"https://{own_node.address}:{API_PORT}"
    if uses_balancer():
        return f"https://127.0.0.1:{BALANCER_PORT}"
    return f"https://{host.data.api_address if _has_external_balancer() else masters()[0].address}:{API_PORT}"
