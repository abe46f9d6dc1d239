"""Reduces NetworkPolicy and Pod objects to the parts that decide about connections.

The API has validated the objects and set their defaults, for example `policyTypes` and the protocol TCP.
"""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from k8sfromscratch.api.objects import spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal, long_running_containers
from k8sfromscratch.api.pods.static_pods import MIRROR_ANNOTATION
from k8sfromscratch.api.selectors.labels import EVERYTHING, Selector, parse_object
from k8sfromscratch.common.records import record
from k8sfromscratch.core.network.address_ranges import AddressRange, read_block
from k8sfromscratch.core.network.families import parse_address, read_addresses

PORT_MAX = 65535
Labels = Mapping[str, str]


class PortRange(NamedTuple):
    """Ports of one protocol (`tcp`, `udp` or `sctp`), both ends included."""

    protocol: str
    first: int
    last: int

    @property
    def numbers(self) -> str:
        return str(self.first) if self.first == self.last else f"{self.first}-{self.last}"


class PortName(NamedTuple):
    """A port that each pod can define differently, in `spec.containers[].ports[]`."""

    protocol: str
    name: str


@record
class PolicyPod:
    """A pod with its own network."""

    namespace: str
    labels: Labels
    node: str
    addresses: tuple[str, ...]
    """The addresses in the pod's status, in their canonical form."""
    ports: tuple[tuple[PortName, int], ...]
    created: str
    """`metadata.creationTimestamp`. If two pods have the same address, it belongs to the newer one."""
    static_uid: str = ""
    """For a mirror pod, the uid by which the container runtime knows it. Anyone can write any uid here."""


@record
class PodSelector:
    """Selects pods by their namespace and their labels."""

    pods: Selector
    namespace: str = ""
    """The namespace. If empty, `namespaces` selects the namespaces by their labels."""
    namespaces: Selector = EVERYTHING

    def matches(self, pod: PolicyPod, namespace_labels: Labels) -> bool:
        if self.namespace:
            return pod.namespace == self.namespace and self.pods.matches(pod.labels)
        return self.namespaces.matches(namespace_labels) and self.pods.matches(pod.labels)

    def __str__(self) -> str:
        return f"{self.namespace or _describe(self.namespaces)}/{_describe(self.pods)}"


@record
class Peers:
    """The pods and addresses to which a rule applies."""

    everyone: bool = False
    pods: frozenset[PodSelector] = frozenset()
    ranges: frozenset[AddressRange] = frozenset()

    def include_pod(self, pod: PolicyPod, namespace_labels: Labels) -> bool:
        """Returns whether a selector selects the pod. Ignores `ranges`."""
        return self.everyone or any(selector.matches(pod, namespace_labels) for selector in self.pods)

    def include_address(self, address: str) -> bool:
        """Returns whether an IP block contains the address."""
        if not self.ranges:
            return False
        value = parse_address(address)
        return any(r.version == value.version and r.first <= int(value) <= r.last for r in self.ranges)


EVERYONE = Peers(everyone=True)


class Rule(NamedTuple):
    """An item of `spec.ingress` or `spec.egress`."""

    peers: Peers
    ports: tuple[PortRange | PortName, ...] | None
    """None if the rule allows all traffic, also that of protocols without ports."""


@record
class Policy:
    namespace: str
    name: str
    pods: Selector
    """The pods to which the policy applies."""
    ingress: tuple[Rule, ...] | None
    """None if the policy does not restrict this direction."""
    egress: tuple[Rule, ...] | None


def read_policy(obj: Mapping[str, Any]) -> Policy:
    metadata, spec = obj["metadata"], spec_of(obj)
    namespace, types = metadata["namespace"], spec.get("policyTypes") or ()
    return Policy(
        namespace,
        metadata["name"],
        parse_object(spec.get("podSelector")) or EVERYTHING,
        _read_rules(spec, "ingress", "from", namespace) if "Ingress" in types else None,
        _read_rules(spec, "egress", "to", namespace) if "Egress" in types else None,
    )


def read_pod(obj: Mapping[str, Any]) -> PolicyPod | None:
    """Returns None if the pod has no address of its own: it uses the node's network or has ended."""
    metadata, spec, status = obj["metadata"], spec_of(obj), status_of(obj)
    if spec.get("hostNetwork") or is_terminal(obj):
        return None
    addresses = [entry["ip"] for entry in status.get("podIPs") or () if entry.get("ip")]
    return PolicyPod(
        metadata["namespace"],
        metadata.get("labels") or {},
        spec.get("nodeName") or "",
        tuple(read_addresses(addresses or [status.get("podIP") or ""])),
        tuple(
            (PortName((port.get("protocol") or "TCP").lower(), port["name"]), port["containerPort"])
            for container in long_running_containers(obj)
            for port in container.get("ports") or ()
            if port.get("name")
        ),
        metadata.get("creationTimestamp") or "",
        (metadata.get("annotations") or {}).get(MIRROR_ANNOTATION) or "",
    )


def reduce_pod(obj: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the parts of a Pod that `read_pod` uses. An agent that watches all pods then needs little memory."""
    metadata, spec, status = obj["metadata"], spec_of(obj), status_of(obj)

    def reduce_containers(key: str) -> list[dict[str, Any]]:
        return [
            _pick(container, "ports", "restartPolicy") for container in spec.get(key) or () if container.get("ports")
        ]

    return {
        "metadata": {
            **_pick(metadata, "namespace", "name", "uid", "resourceVersion", "labels", "creationTimestamp"),
            "annotations": _pick(metadata.get("annotations") or {}, MIRROR_ANNOTATION),
        },
        "spec": {
            **_pick(spec, "nodeName", "hostNetwork"),
            "containers": reduce_containers("containers"),
            "initContainers": reduce_containers("initContainers"),
        },
        "status": _pick(status, "phase", "podIP", "podIPs"),
    }


def _pick(values: Mapping[str, Any], *keys: str) -> dict[str, Any]:
    return {key: values[key] for key in keys if key in values}


def _read_rules(spec: Mapping[str, Any], key: str, peers: str, namespace: str) -> tuple[Rule, ...]:
    return tuple(
        Rule(_read_peers(rule.get(peers) or (), namespace), tuple(map(_read_port, rule.get("ports") or ())) or None)
        for rule in spec.get(key) or ()
    )


def _read_port(port: Mapping[str, Any]) -> PortRange | PortName:
    protocol, number = (port.get("protocol") or "TCP").lower(), port.get("port")
    if number is None:
        return PortRange(protocol, 0, PORT_MAX)
    if isinstance(number, str):
        return PortName(protocol, number)
    return PortRange(protocol, number, port.get("endPort") or number)


def _read_peers(peers: Iterable[Mapping[str, Any]], namespace: str) -> Peers:
    """Without peers, a rule applies to everyone."""
    pods, ranges = set(), set[AddressRange]()
    for peer in peers:
        if peer.get("ipBlock"):
            ranges.update(read_block(peer["ipBlock"]["cidr"], peer["ipBlock"].get("except") or ()))
            continue
        labels = parse_object(peer.get("podSelector")) or EVERYTHING
        namespaces = parse_object(peer.get("namespaceSelector"))
        pods.add(PodSelector(labels, namespace) if namespaces is None else PodSelector(labels, namespaces=namespaces))
    return Peers(False, frozenset(pods), frozenset(ranges)) if pods or ranges else EVERYONE


def _describe(selector: Selector) -> str:
    """Returns equal texts for equal selectors."""
    return ",".join(sorted(f"{r.key} {r.operator} ({' '.join(sorted(r.values))})" for r in selector.requirements))
