"""A slow and simple second implementation of NetworkPolicies, which tests compare with the packet rules.

It reads the API's objects and does not use the project's code.
"""

import ipaddress
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class World:
    """All objects that decide about a connection."""

    policies: tuple[dict[str, Any], ...]
    pods: tuple[dict[str, Any], ...]
    namespaces: dict[str, dict[str, str]]
    """Name → labels."""

    def pod_at(self, address: str) -> dict[str, Any] | None:
        return next((pod for pod in self.pods if address in pod_addresses(pod)), None)


def may_connect(world: World, client: str, server: str, protocol: str, port: int) -> bool:
    """Returns whether the client's address may connect to the server's address."""
    if client == server:
        return True
    sender, receiver = world.pod_at(client), world.pod_at(server)
    return (sender is None or _is_allowed(world, sender, "Egress", server, receiver, protocol, port)) and (
        receiver is None or _is_allowed(world, receiver, "Ingress", client, receiver, protocol, port)
    )


def _is_allowed(
    world: World, own: dict[str, Any], kind: str, peer: str, server: dict[str, Any] | None, protocol: str, port: int
) -> bool:
    applied = [
        policy
        for policy in world.policies
        if policy["metadata"]["namespace"] == own["metadata"]["namespace"]
        and kind in policy["spec"]["policyTypes"]
        and selects(policy["spec"].get("podSelector", {}), own["metadata"]["labels"])
    ]
    if not applied:
        return True
    rules, peers = ("ingress", "from") if kind == "Ingress" else ("egress", "to")
    return any(
        (not rule.get("ports") or any(_port_matches(p, server, protocol, port) for p in rule["ports"]))
        and (not rule.get(peers) or any(_peer_matches(world, policy, p, peer) for p in rule[peers]))
        for policy in applied
        for rule in policy["spec"].get(rules, ())
    )


def _port_matches(rule: dict[str, Any], server: dict[str, Any] | None, protocol: str, port: int) -> bool:
    if rule.get("protocol", "TCP") != protocol:
        return False
    wanted = rule.get("port")
    if wanted is None:
        return True
    if isinstance(wanted, int):
        return wanted <= port <= rule.get("endPort", wanted)
    defined = server["spec"]["containers"][0]["ports"] if server else ()
    return any(
        p["name"] == wanted and p.get("protocol", "TCP") == protocol and p["containerPort"] == port for p in defined
    )


def _peer_matches(world: World, policy: dict[str, Any], peer: dict[str, Any], address: str) -> bool:
    if "ipBlock" in peer:
        value, block = ipaddress.ip_address(address), peer["ipBlock"]
        return value in ipaddress.ip_network(block["cidr"]) and not any(
            value in ipaddress.ip_network(excepted) for excepted in block.get("except", ())
        )
    pod = world.pod_at(address)
    if pod is None:
        return False
    namespace = pod["metadata"]["namespace"]
    if "namespaceSelector" in peer:
        if not selects(peer["namespaceSelector"], world.namespaces[namespace]):
            return False
    elif namespace != policy["metadata"]["namespace"]:
        return False
    return "podSelector" not in peer or selects(peer["podSelector"], pod["metadata"]["labels"])


def selects(selector: dict[str, Any], labels: dict[str, str]) -> bool:
    for key, value in selector.get("matchLabels", {}).items():
        if labels.get(key) != value:
            return False
    for requirement in selector.get("matchExpressions", ()):
        has_value = labels.get(requirement["key"]) in requirement.get("values", ())
        has_key = requirement["key"] in labels
        if not {"In": has_value, "NotIn": not has_value, "Exists": has_key, "DoesNotExist": not has_key}[
            requirement["operator"]
        ]:
            return False
    return True


def pod_addresses(pod: dict[str, Any]) -> Iterable[str]:
    return [entry["ip"] for entry in pod["status"].get("podIPs", ())]
