"""Publishes the ports of the setting `ports` with a container of their own.

    127.0.0.1:8080 ─► Docker ─► port 8080 of the container LAB-ports ─► nftables ─► port 30080 of a machine

Docker cannot change the ports of a container. This one has no data, so other ports replace it, and the machines keep
running. Open connections through it end then.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from docker import DockerClient

from k8sfromscratch.provisioning.providers.docker import daemon
from k8sfromscratch.provisioning.providers.host_ports import LOOPBACK, HostPort, parse_ports

PORTS_LABEL = "io.k8sfromscratch.ports"
SCRIPT = 'echo "$RULES" | nft -f - && exec sleep infinity'


def build_rules(ports: Sequence[HostPort], addresses: Mapping[str, str]) -> str:
    """Returns the input for nft. `addresses` has the address of each machine."""
    rules = "".join(
        f"{port.protocol} dport {port.host_port} dnat to {addresses[port.machine]}:{port.machine_port}; "
        for port in ports
    )
    return (
        f"table ip ports {{\nchain prerouting {{ type nat hook prerouting priority -100; {rules}}}\n"
        "chain postrouting { type nat hook postrouting priority 100; masquerade; }\n}"
    )


@dataclass(frozen=True)
class Forwarder:
    """Methods raise CommandFailed."""

    client: DockerClient
    name: str
    network: str
    address: str
    labels: Mapping[str, str]

    def list_ports(self) -> list[HostPort]:
        """Returns the ports that it forwards at the moment."""
        with daemon.explained("list the ports"):
            container = daemon.find_container(self.client, self.name)
        return parse_ports(container.labels[PORTS_LABEL]) if container and container.status == "running" else []

    def ensure(self, ports: Sequence[HostPort], addresses: Mapping[str, str], image: str) -> None:
        """Forwards exactly these ports. `image` is that of any machine."""
        if self.list_ports() == list(ports):
            return
        self.remove()
        if not ports:
            return
        with daemon.explained("publish the ports"):
            self.client.containers.create(
                image,
                name=self.name,
                entrypoint=["/bin/sh", "-c", SCRIPT],
                command=[],
                environment={"RULES": build_rules(ports, addresses)},
                labels={**self.labels, PORTS_LABEL: ",".join(map(str, ports))},
                network=self.network,
                networking_config={self.network: self.client.api.create_endpoint_config(ipv4_address=self.address)},
                ports={f"{port.host_port}/{port.protocol}": (LOOPBACK, port.host_port) for port in ports},
                cap_add=["NET_ADMIN"],
                sysctls={"net.ipv4.ip_forward": "1"},
                stop_signal="SIGKILL",
                use_config_proxy=False,
            ).start()

    def remove(self) -> None:
        with daemon.explained("remove the published ports"):
            daemon.remove_container(self.client, self.name)
