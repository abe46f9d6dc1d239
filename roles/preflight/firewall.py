"""Finds ports of a new machine that a firewall blocks, by connecting to them from another machine of the cluster.

Nothing listens there yet, so an open port refuses the connection. A blocked one does not respond, or reports that the
host is unreachable. This also finds firewalls outside of the machine. UDP cannot be tested in this way.
"""

from collections.abc import Sequence

from pyinfra.context import host, inventory, state

from k8sfromscratch.roles.lib.cluster import API_PORT, is_absent, node_of
from k8sfromscratch.roles.lib.remote import run_on

KUBELET_PORT = 10250
ETCD_PORTS = (2379, 2380)
CONNECT_S = 8
"""The host's `patience` multiplies this time. It passes only if a port is blocked."""


def check_firewall() -> list[str]:
    """Returns the problems of the current host. A single machine has none."""
    others = [
        each for each in inventory if each.name != host.name and each in state.active_hosts and not is_absent(each)
    ]
    if not others:
        return []
    peer = min(others, key=lambda each: "masters" not in each.groups)
    ports = [KUBELET_PORT] if "masters" in peer.groups else []
    if "masters" in host.groups:
        ports += [API_PORT, *(ETCD_PORTS if "masters" in peer.groups else ())]
    command = build_command(node_of(host).address, ports, CONNECT_S * (host.data.get("patience") or 1))
    printed = run_on(peer, command, check=False).stdout.split()
    if blocked := [str(port) for port in sorted(ports) if str(port) in printed]:
        return [
            f"{node_of(peer).name} cannot reach the TCP ports {', '.join(blocked)}: let the firewall accept the cluster's"
            " machines and pods (docs/howto/clusters/hardened_machines.md lists the ports)"
        ]
    return []


def build_command(address: str, ports: Sequence[int], timeout_s: float) -> str:
    """Returns a command that prints the blocked ports."""
    connect = f'text=$(LC_ALL=C timeout {timeout_s:g} bash -c ": </dev/tcp/{address}/$port" 2>&1)'
    report = 'case "$? $text" in (124*|*"No route"*|*unreachable*) echo $port;; esac'
    return f"for port in {' '.join(map(str, ports))}; do ({connect}; {report}) & done; wait"
