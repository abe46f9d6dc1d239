"""flanneld: connects this machine to the cluster's overlay network. It also enforces NetworkPolicies (`policies`).

    own Node.spec.podCIDRs ──► device flannel.1 ──► annotations on the own Node, for the other nodes
    annotations of all other Nodes ──► routes, neighbors, FDB entries ──► CNI configuration (the runtime needs it)

Each pass computes the required entries from all nodes and compares them with those in the kernel. It does not depend on
the event that triggered it. Each IP family of the cluster has its own device.

A pass starts about 15 programs. So the regular check runs one only if the kernel or a file has changed.
"""

import asyncio
import contextlib
import logging
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.nodes import node_addresses, pod_cidrs
from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.client import Client, Informers, KubeconfigError, client_from_kubeconfig
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.component_base.telemetry.health import Check, health_handler, task_check
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.components.flannel.backends import Backend, Place, UnreachablePeers, build_backend
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.components.flannel.decisions.overlay.chained_plugins import merge_plugins
from k8sfromscratch.components.flannel.decisions.overlay.subnet import build_subnet_file
from k8sfromscratch.components.flannel.host_ports import HostPorts
from k8sfromscratch.components.flannel.policies import RESULTS, PolicyEnforcer, PolicyMetrics, remove_rules
from k8sfromscratch.components.flannel.subnet_change import finish_change
from k8sfromscratch.core.network import overlay_entries as overlay
from k8sfromscratch.core.network.families import select_family
from k8sfromscratch.linux.command import CommandError, run_command
from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.linux.host_routes import HostRoutes
from k8sfromscratch.linux.network_changes import NetworkChanges, has_legacy_filter
from k8sfromscratch.linux.vxlan import VxlanDevice
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure

log = logging.getLogger(__name__)

RETRY_S = 2.0


class Flannel:
    """Connects one machine to the overlay."""

    def __init__(self, informers: Informers, writer: Client, flags: FlannelFlags) -> None:
        """`writer` has the kubelet's identity, which may change only this node."""
        self._writer, self._flags = writer, flags
        self._ranges = {overlay.family_of(cidr): cidr for cidr in flags.cluster_cidr}
        """The cluster's range of each family."""
        self._backends: dict[overlay.Family, Backend] = {}
        self._routes: dict[overlay.Family, HostRoutes] = {}
        self._devices: dict[overlay.Family, VxlanDevice] = {}
        self._files: dict[Path, str] = {}
        self._host_ports = HostPorts(RESULTS, Path(flags.cni_bin_dir))
        self._nodes = informers.get(NODES)
        self._nodes.add_handler(self._on_node)
        self._wake = asyncio.Event()
        self._logged_problems: dict[str, str] = {}
        self._peer_problems: dict[overlay.Family, dict[str, str]] = {}
        """The problems of the last pass, by the name of the node."""
        self.is_joined = False
        """Whether the overlay worked after the last pass, for /healthz."""

    async def run(self) -> None:
        """Maintains the overlay until canceled.

        The device and its entries stay, so that a restart interrupts no connections.
        """
        await self._nodes.wait_synced()
        for family in self._ranges:
            self._devices[family] = device = VxlanDevice(f"{family.device}.{self._flags.vni}", family.version)
            self._routes[family] = routes = HostRoutes(family.version)
            self._backends[family] = build_backend(family, device, routes, self._flags)
        with contextlib.closing(NetworkChanges()) as changes:
            while True:
                self._wake.clear()
                try:
                    self.is_joined = await self._update()
                except (ApiError, TransportError, CommandError, RuntimeFailure, OSError) as error:
                    log.warning("cannot join the overlay: %s; retrying", error)
                    self.is_joined = False
                    await self._wait_for_nodes(RETRY_S)
                else:
                    await self._wait_for_change(changes)

    async def _wait_for_nodes(self, timeout_s: float) -> bool:
        """Returns whether a node has changed in time."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self._wake.wait()
        return self._wake.is_set()

    async def _wait_for_change(self, changes: NetworkChanges) -> None:
        """Returns when another pass may have work. The kernel reports no changes of WireGuard's peers."""
        while not await self._wait_for_nodes(self._flags.iptables_resync):
            has_changed = changes.take([device.index for device in self._devices.values()])
            has_changed |= any(_read_text(path) != text for path, text in self._files.items())
            if has_changed or not self.is_joined or self._flags.backend == overlay.WIREGUARD or has_legacy_filter():
                return

    def _on_node(self, old: Object | None, new: Object | None) -> None:
        """Ignores changes that cannot affect the overlay, such as heartbeats."""
        before, after = (node and (annotations_of(node), pod_cidrs(node), node_addresses(node)) for node in (old, new))
        if before != after:
            self._wake.set()

    async def _update(self) -> bool:
        """Updates everything once. Returns whether this node is part of the overlay."""
        own_node = self._nodes.store.get(self._flags.node_name)
        subnets = {cidr: overlay.read_subnet(own_node or {}, family) for family, cidr in self._ranges.items()}
        if own_node is None or not all(subnets.values()):
            missing = ", ".join(cidr for cidr, subnet in subnets.items() if not subnet)
            self._log_once(
                "own",
                (
                    f"node {self._flags.node_name} has no podCIDR of {missing} yet"
                    if own_node
                    else f"there is no node {self._flags.node_name} yet"
                ),
            )
            return False
        self._logged_problems.pop("own", None)
        annotations, mtus, places = dict[str, str](), list[int](), dict[overlay.Family, Place]()
        for family, cluster_cidr in self._ranges.items():
            backend, public_ip = self._backends[family], self._public_ip(own_node, family)
            uplink = await self._routes[family].find_uplink(public_ip)
            places[family] = Place(cluster_cidr, subnets[cluster_cidr], public_ip, uplink)
            mtus.append(uplink.mtu - backend.overhead_bytes)
            data = await backend.prepare(places[family], mtus[-1])
            annotations |= overlay.build_annotations(self._flags.backend, public_ip, data, family)
        await self._publish(own_node, annotations)
        unreachable = None
        for family, place in places.items():
            try:
                await self._backends[family].connect(place, self._list_peers(family))
            except UnreachablePeers as error:  # one such node must not keep all others from starting pods
                unreachable = error
            await self._update_firewall(family, place.cluster_cidr)
        await self._host_ports.restore()
        mtu = min(mtus)
        conflist = Path(self._flags.cni_conf_file)
        self._write(conflist, merge_plugins(overlay.build_cni_config(subnets, mtu), _read_text(conflist)))
        is_finished = await self._finish_subnet_change(subnets, mtu)
        if unreachable is not None:
            raise unreachable
        return is_finished

    def _public_ip(self, own_node: Mapping[str, Any], family: overlay.Family) -> str:
        """Returns this machine's address for the other nodes. Raises OSError if the node has none yet."""
        if given := self._flags.public_ip if family is overlay.IPV4 else self._flags.public_ipv6:
            return given
        if found := select_family(node_addresses(own_node).get("InternalIP", ()), family.version):
            return found[0]
        flag = "--public-ip" if family is overlay.IPV4 else "--public-ipv6"
        raise OSError(f"node {self._flags.node_name} has no IPv{family.version} InternalIP yet; {flag} can name it")

    async def _publish(self, own_node: Mapping[str, Any], annotations: Mapping[str, str]) -> None:
        held = annotations_of(own_node)
        if any(held.get(key) != value for key, value in annotations.items()):
            await self._writer.patch(NODES, self._flags.node_name, {"metadata": {"annotations": dict(annotations)}})
            log.info("published the tunnel endpoint: %s", dict(annotations))

    def _list_peers(self, family: overlay.Family) -> list[overlay.Peer]:
        """Returns the other nodes. Logs those with invalid annotations."""
        peers = []
        logged, problems = self._peer_problems.get(family, {}), dict[str, str]()
        for node in self._nodes.store.list():
            name = node["metadata"]["name"]
            if name == self._flags.node_name:
                continue
            try:
                peer = overlay.read_peer(node, self._flags.vni, family, self._flags.backend)
                if peer is not None:
                    overlay.check_subnet(peer, self._ranges[family])
            except ValueError as error:
                problems[name] = str(error)
                if logged.get(name) != problems[name]:
                    log.warning("%s", error)
                continue
            if peer is not None:
                peers.append(peer)
        self._peer_problems[family] = problems
        return peers

    async def _update_firewall(self, family: overlay.Family, cluster_cidr: str) -> None:
        if self._flags.ip_masq:
            there = await run_command("nft", "list", "table", family.nft, family.table, check=False)
            if there.code != 0 or cluster_cidr not in there.stdout.decode():
                await run_command("nft", "-f", "-", stdin=overlay.build_masquerade_rules(cluster_cidr).encode())
        if self._flags.iptables_forward_rules:
            for test, change in overlay.forward_commands(cluster_cidr):
                if (await run_command(*test, check=False)).code != 0:
                    await run_command(*change)

    async def _finish_subnet_change(self, subnets: Mapping[str, str], mtu: int) -> bool:
        """Moves the node's pods to the subnets if necessary. Then writes the subnet file and returns True.

        The CNI configuration must already exist, since new pods need it.
        """
        file = Path(self._flags.subnet_file)
        if not await finish_change(subnets, file, self._flags.container_runtime_endpoint):
            return False
        self._write(file, build_subnet_file(subnets, mtu, masquerade=self._flags.ip_masq))
        return True

    def _write(self, path: Path, text: str) -> None:
        """Replaces the file atomically if it differs, so that readers never see an incomplete one."""
        self._files[path] = text
        if _read_text(path) != text:
            path.parent.mkdir(parents=True, exist_ok=True)
            replace_file(path, text.encode())
            log.info("wrote %s", path)

    def _log_once(self, about: str, text: str) -> None:
        """Logs a problem only when its text changes, not in each pass."""
        if self._logged_problems.get(about) != text:
            self._logged_problems[about] = text
            log.warning("%s", text)


def _read_text(path: Path) -> str:
    with contextlib.suppress(OSError, UnicodeDecodeError):
        return path.read_text()
    return ""


async def run(flags: FlannelFlags, env: Env) -> None:
    """Runs the process: the overlay, the network policies, /healthz and /metrics."""
    try:
        reader = client_from_kubeconfig(flags.kubeconfig_file, user_agent="flanneld")
        writer = client_from_kubeconfig(flags.node_kubeconfig_file or flags.kubeconfig_file, user_agent="flanneld")
        if not flags.network_policies:
            await remove_rules()
    except (CommandError, KubeconfigError, TlsError) as error:
        raise StartError(str(error)) from error
    informers, registry = Informers(reader, env), CollectorRegistry()
    flannel = Flannel(informers, writer, flags)
    checks: dict[str, Check] = {
        "overlay": lambda: None if flannel.is_joined else "this node is not part of the overlay yet",
        **task_check(env),
    }
    policies = None
    if flags.network_policies:
        policies = PolicyEnforcer(
            informers, env, PolicyMetrics(registry), node_name=flags.node_name, resync_s=flags.iptables_resync
        )
        checks["network-policies"] = lambda: policies.problem
    server = (
        await serve(health_handler(registry, checks), host=flags.healthz_ip, port=flags.healthz_port)
        if flags.healthz_port
        else None
    )
    try:
        async with Supervisor(env, "flanneld") as tasks:
            tasks.start("informers", informers.run)
            tasks.start("overlay", flannel.run)
            if policies is not None:
                tasks.start("network policies", policies.run)
            await tasks.wait()
    finally:
        if server is not None:
            await server.close(1.0)
        await reader.close()
        await writer.close()
