"""Collects the state of a cluster for `kfs status`. If a request fails or is forbidden, the error is added to
`problems` and the rest is still collected.

Most data comes from the API. With the directory of the provisioner's certificates (`pki`), the status also contains
etcd's members and the expiry of all certificates (see `store`).
"""

import asyncio
import ssl
from collections import Counter
from collections.abc import Awaitable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import TypeVar
from urllib.parse import urlsplit

from cryptography import x509

from k8sfromscratch.api.backup_status import read_status
from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.nodes import node_addresses
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.registry import DEPLOYMENTS, LEASES, NODES, PODS
from k8sfromscratch.api.shapes import Required
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.provisioning.check.commands.status import store
from k8sfromscratch.provisioning.check.commands.status.store import Certificate, Member, days
from k8sfromscratch.provisioning.check.decisions.findings import Finding
from k8sfromscratch.provisioning.check.decisions.objects import judge_backup, judge_nodes
from k8sfromscratch.storage.interface import StorageError

T = TypeVar("T")

ELECTED = ("kube-controller-manager", "kube-scheduler")
_ROLE = "node-role.kubernetes.io/"
_HANDSHAKE_S = 5.0


@dataclass(frozen=True, slots=True)
class Node:
    name: str
    roles: tuple[str, ...]
    ready: str
    """Status of the node's Ready condition: `True`, `False` or `Unknown`."""
    why: str
    schedulable: bool
    version: str
    runtime: str
    address: str
    pods: int
    proxy: str = ""
    """Version of kube-proxy, as reported by the kubelet."""


@dataclass(frozen=True, slots=True)
class Leader:
    component: str
    holder: str
    renewed_s: float
    """Seconds since the last renewal."""
    lease_s: float

    @property
    def is_alive(self) -> bool:
        return bool(self.holder) and self.renewed_s <= self.lease_s


@dataclass(frozen=True, slots=True)
class Component:
    """A component with the number of its ready and of its desired instances."""

    name: str
    version: str
    well: int
    wanted: int


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    server: str
    version: str = ""
    checks: Mapping[str, bool] = field(default_factory=dict)
    """Checks of /readyz, by name."""
    nodes: Sequence[Node] = ()
    components: Sequence[Component] = ()
    members: Sequence[Member] = ()
    """Members of etcd."""
    leaders: Sequence[Leader] = ()
    certificates: Sequence[Certificate] = ()
    pods: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """Number of pods by namespace and by the value of kubectl's STATUS column."""
    problems: Sequence[str] = ()
    findings: Sequence[Finding] = ()
    """Those of `kfs cluster check` that the nodes' objects show."""

    @property
    def is_healthy(self) -> bool:
        ready = bool(self.checks) and all(self.checks.values()) and all(node.ready == "True" for node in self.nodes)
        running = all(each.well >= each.wanted for each in self.components) and not any(
            member.why for member in self.members
        )
        return (
            ready
            and running
            and all(leader.is_alive for leader in self.leaders)
            and not (self.problems or self.findings)
        )


async def observe(
    client: Client, server: str, now: datetime, *, client_certificate: bytes = b"", pki: Path | None = None
) -> ClusterStatus:
    """Collects the state of a cluster. `client_certificate` is the user's certificate in PEM format, if it has one.
    `pki` is the directory of the provisioner's certificates, if it exists on this machine.
    """
    problems: list[str] = []

    async def collect(what: str, asked: Awaitable[T]) -> T | None:
        try:
            return await asked
        except (ApiError, TransportError, StorageError, OSError, ValueError) as error:
            problems.append(f"{what}: {error}")
            return None

    (version, checks, serving), (nodes, pods, leases, addons) = await asyncio.gather(
        asyncio.gather(
            collect("version", _version(client)),
            collect("readiness", _checks(client)),
            collect("the apiserver's certificate", _serving_certificate(server)),
        ),
        asyncio.gather(
            collect("nodes", client.list(NODES)),
            collect("pods", client.list(PODS)),
            collect("leases", client.list(LEASES, "kube-system")),
            collect("add-ons", client.list(DEPLOYMENTS, "kube-system")),
        ),
    )
    pod_list: list[Object] = (pods or {}).get("items") or []
    shown = [_node(node, pod_list) for node in (nodes or {}).get("items") or []]
    certificates = [Certificate("apiserver", days(serving, now))] if serving is not None else []
    if client_certificate:
        certificates.append(Certificate("yours", days(x509.load_pem_x509_certificate(client_certificate), now)))
    reported = [each for node in (nodes or {}).get("items") or [] for each in store.read_node_certificates(node, now)]
    certificates += reported
    members: list[Member] = []
    if pki is not None:
        # If the API returns no control plane node, the address of the server may be that of a master. etcd's state is
        # then especially useful.
        masters = [node.address for node in shown if "control-plane" in node.roles] or [urlsplit(server).hostname or ""]
        members = await collect("etcd", store.members(pki, masters)) or []
        # Machines that report their certificates also renew them, so the directory's copies are not in use.
        read = asyncio.to_thread(store.certificates, pki, now, only_authorities=bool(reported))
        certificates += await collect("certificates", read) or []
    leaders = [
        _leader(lease, now) for lease in (leases or {}).get("items") or [] if lease["metadata"]["name"] in ELECTED
    ]
    return ClusterStatus(
        server,
        version or "",
        checks or {},
        shown,
        _components(version or "", checks or {}, shown, leaders, members, (addons or {}).get("items") or []),
        members,
        leaders,
        certificates,
        _by_state(pod_list),
        problems,
        list(_judge((nodes or {}).get("items") or [], now)),
    )


def _judge(nodes: Sequence[Object], now: datetime) -> Iterable[Finding]:
    yield from judge_nodes(nodes)
    for node in nodes:
        if backup := read_status(node):
            yield from judge_backup(node["metadata"]["name"], backup, now.timestamp())


def _components(
    version: str,
    checks: Mapping[str, bool],
    nodes: Sequence[Node],
    leaders: Sequence[Leader],
    members: Sequence[Member],
    addons: Sequence[Object],
) -> list[Component]:
    """Returns the components with their versions. Components without data are left out."""
    ready = sum(node.ready == "True" for node in nodes)
    found = [Component("kube-apiserver", version, int(bool(checks) and all(checks.values())), 1)]
    if members:
        found.append(
            Component(
                "etcd",
                _versions(member.version for member in members),
                sum(not member.why for member in members),
                len(members),
            )
        )
    # The version of the elected components is unknown: they report it only on their own host.
    found += [Component(leader.component, "", int(leader.is_alive), 1) for leader in leaders]
    if nodes:
        found.append(Component("kubelet", _versions(node.version for node in nodes), ready, len(nodes)))
        found.append(Component("kube-proxy", _versions(node.proxy for node in nodes), ready, len(nodes)))
        found.append(Component("container runtime", _versions(node.runtime for node in nodes), ready, len(nodes)))
    for addon in addons:
        image = addon["spec"]["template"]["spec"]["containers"][0].get("image", "")
        well, wanted = status_of(addon).get("readyReplicas") or 0, addon["spec"].get("replicas", 1)
        found.append(Component(addon["metadata"]["name"], image.rpartition("/")[2].rpartition(":")[2], well, wanted))
    return found


def _versions(told: Iterable[str]) -> str:
    return ", ".join(sorted({version for version in told if version}))


async def _version(client: Client) -> str:
    return str((await client.get_document("/version", {"gitVersion": Required(str)}))["gitVersion"])


async def _checks(client: Client) -> dict[str, bool]:
    """Returns the result of each readiness check. /readyz lists `[+]name ok` or `[-]name failed`, and has status 500 if
    one failed.
    """
    text = (await client.raw("GET", "/readyz", query=[("verbose", "")])).body.decode(errors="replace")
    lines = [line for line in text.splitlines() if line.startswith(("[+]", "[-]"))]
    return {line[3:].split(" ")[0]: line.startswith("[+]") for line in lines}


async def _serving_certificate(server: str) -> x509.Certificate | None:
    """Returns the certificate that the server presents, without verifying it. The client verifies it for its own
    requests.
    """
    where = urlsplit(server)
    if where.scheme != "https":
        return None
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    async with asyncio.timeout(_HANDSHAKE_S):
        _, writer = await asyncio.open_connection(where.hostname, where.port or 443, ssl=context)
    try:
        shown = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    finally:
        writer.close()
    return x509.load_der_x509_certificate(shown)


def _node(node: Object, pods: Sequence[Object]) -> Node:
    metadata, status = node["metadata"], status_of(node)
    ready = condition_of(node, "Ready") or {"status": "Unknown", "message": "the kubelet has not reported"}
    info = status.get("nodeInfo") or {}
    return Node(
        metadata["name"],
        tuple(sorted(label.removeprefix(_ROLE) for label in metadata.get("labels") or {} if label.startswith(_ROLE))),
        ready["status"],
        "" if ready["status"] == "True" else str(ready.get("message") or ready.get("reason") or ""),
        not spec_of(node).get("unschedulable", False),
        str(info.get("kubeletVersion", "")),
        str(info.get("containerRuntimeVersion", "")),
        next(iter(node_addresses(node).get("InternalIP", ())), ""),
        sum(1 for pod in pods if spec_of(pod).get("nodeName") == metadata["name"]),
        str(info.get("kubeProxyVersion", "")),
    )


def _leader(lease: Object, now: datetime) -> Leader:
    spec = spec_of(lease)
    renewed = spec.get("renewTime")
    ago_s = (now - datetime.fromisoformat(renewed).astimezone(UTC)).total_seconds() if renewed else float("inf")
    return Leader(
        lease["metadata"]["name"],
        str(spec.get("holderIdentity") or ""),
        max(0.0, ago_s),
        float(spec.get("leaseDurationSeconds") or 0),
    )


def _by_state(pods: Sequence[Object]) -> dict[str, dict[str, int]]:
    counted: dict[str, Counter[str]] = {}
    for pod in pods:
        counted.setdefault(pod["metadata"]["namespace"], Counter())[_state(pod)] += 1
    return {namespace: dict(counted[namespace]) for namespace in sorted(counted)}


def _state(pod: Object) -> str:
    """Returns the most specific state: Terminating, the reason why a container waits, the pod's reason, or its
    phase.
    """
    status = status_of(pod)
    if is_deleting(pod):
        return "Terminating"
    for container in [*(status.get("initContainerStatuses") or []), *(status.get("containerStatuses") or [])]:
        state = container.get("state") or {}
        waiting = (state.get("waiting") or {}).get("reason")
        if waiting and waiting not in ("PodInitializing", "ContainerCreating"):
            return str(waiting)
    phase = str(status.get("reason") or status.get("phase") or "Unknown")
    return "NotReady" if phase == "Running" and not is_condition_true(pod, "Ready") else phase
