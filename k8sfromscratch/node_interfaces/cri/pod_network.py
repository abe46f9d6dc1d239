"""Connects sandboxes to the pod network with the plugins of the Container Network Interface (CNI 0.3 to 1.0).

    CONF_DIR/10-flannel.conflist ──► bridge ──result──► portmap ──result──► CACHE_DIR/results/NETWORK-SANDBOX-eth0

Each plugin is a program that reads its configuration and the result of the previous one from its standard input. The
cache has the format of upstream's libcni. It contains the configuration for the removal, and flanneld reads the pods'
addresses from it.
"""

import asyncio
import base64
import json
import socket
from collections.abc import Mapping
from ipaddress import ip_interface
from pathlib import Path
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.core.network.bandwidth import read_bandwidth
from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.linux.network_namespaces import entered
from k8sfromscratch.node_interfaces.cni_plugin import Fields, PluginFailed, read_network, run_plugin
from k8sfromscratch.node_interfaces.cri.cri_messages import PROTOCOLS

INTERFACE = "eth0"
PROTOCOL_NAMES = {number: name.lower() for name, number in PROTOCOLS.items()}


class PodNetwork:
    def __init__(self, conf_dir: Path, bin_dir: Path, cache_dir: Path) -> None:
        self._conf_dir, self._bin_dir, self._results = conf_dir, bin_dir, cache_dir / "results"

    def find_config(self) -> Fields | None:
        """Returns the first configuration in the directory, or None if flanneld has not written it yet."""
        for path in sorted(self._conf_dir.glob("*.conflist")):
            found: Fields = json.loads(path.read_text())
            return found
        return None

    async def connect(self, sandbox_id: str, namespace: str, config: Any) -> None:
        """Connects a sandbox. `config` is its PodSandboxConfig, and `namespace` the path `/proc/PID/ns/net`.

        Raises Rejected.
        """
        arguments = {
            "IgnoreUnknown": "1",
            "K8S_POD_NAMESPACE": config.metadata.namespace,
            "K8S_POD_NAME": config.metadata.name,
            "K8S_POD_INFRA_CONTAINER_ID": sandbox_id,
            "K8S_POD_UID": config.metadata.uid,
        }
        ports = [
            {
                "hostPort": port.host_port,
                "containerPort": port.container_port,
                "protocol": PROTOCOL_NAMES[port.protocol],
                "hostIP": port.host_ip,
            }
            for port in config.port_mappings
            if port.host_port
        ]
        try:
            bandwidth = read_bandwidth(config.annotations)
        except ValueError as error:
            raise Rejected(StatusCode.INVALID_ARGUMENT, str(error)) from error
        await self.add(sandbox_id, namespace, arguments, {"portMappings": ports, **bandwidth})

    async def add(self, sandbox_id: str, namespace: str, arguments: Mapping[str, str], capabilities: Fields) -> None:
        """Connects the network namespace (`/proc/PID/ns/net`). Raises Rejected."""
        config = self.find_config()
        if config is None:
            raise Rejected(StatusCode.UNAVAILABLE, "cni plugin not initialized")
        cached: Fields = {
            "kind": "cniCacheV1",
            "containerId": sandbox_id,
            "config": base64.b64encode(json.dumps(config).encode()).decode(),
            "ifName": INTERFACE,
            "networkName": config["name"],
            "cniArgs": [list(pair) for pair in arguments.items()],
            "capabilityArgs": capabilities,
        }
        path = self._results / f"{config['name']}-{sandbox_id}-{INTERFACE}"
        # Written before the first plugin runs, so that an interrupted change is removed.
        _write(path, cached)
        result: Fields | None = None
        for plugin in config["plugins"]:
            result = await self._run("ADD", plugin, cached, namespace, result)
        _write(path, {**cached, "result": result})

    async def remove(self, sandbox_id: str, namespace: str) -> None:
        """Disconnects a sandbox. Does nothing if it is not connected. `namespace` is empty if its process has ended."""
        for path, cached in self._read(sandbox_id):
            for plugin in reversed(read_network(cached)["plugins"]):
                await self._run("DEL", plugin, cached, namespace, cached.get("result"))
            path.unlink(missing_ok=True)

    def addresses(self, sandbox_id: str) -> list[str]:
        """Returns the addresses of a sandbox. The list is empty if it is not connected."""
        return [
            str(ip_interface(entry["address"]).ip)
            for _, cached in self._read(sandbox_id)
            for entry in (cached.get("result") or {}).get("ips") or ()
        ]

    def _read(self, sandbox_id: str) -> list[tuple[Path, Fields]]:
        return [(path, json.loads(path.read_text())) for path in self._results.glob(f"*-{sandbox_id}-{INTERFACE}")]

    async def _run(
        self, command: str, plugin: Fields, cached: Fields, namespace: str, previous: Fields | None
    ) -> Fields | None:
        try:
            return await run_plugin(self._bin_dir, command, plugin, cached, namespace, previous)
        except PluginFailed as error:
            raise Rejected(StatusCode.UNKNOWN, str(error)) from error


def _write(path: Path, content: Fields) -> None:
    """Replaces the file, so that flanneld never reads a part of it."""
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    replace_file(path, json.dumps(content).encode())


def build_resolv_conf(dns: Any) -> str:
    """Returns the content of a pod's /etc/resolv.conf. `dns` is a DNSConfig."""
    lines = [f"nameserver {server}" for server in dns.servers]
    lines = [f"search {' '.join(dns.searches)}"] * bool(dns.searches) + lines
    lines += [f"options {' '.join(dns.options)}"] * bool(dns.options)
    return "".join(f"{line}\n" for line in lines)


async def dial(namespace: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connects to a port on the address 127.0.0.1 or ::1 of a network namespace. Raises OSError."""
    failure: OSError | None = None
    for family, address in ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1")):
        made = await asyncio.to_thread(_open_socket, namespace, family)
        try:
            await asyncio.get_running_loop().sock_connect(made, (address, port))
            return await asyncio.open_connection(sock=made)
        except OSError as error:
            made.close()
            failure = failure or error
    assert failure is not None
    raise failure


def _open_socket(namespace: str, family: socket.AddressFamily) -> socket.socket:
    with entered(namespace):
        made = socket.socket(family, socket.SOCK_STREAM)
    made.setblocking(False)
    return made
