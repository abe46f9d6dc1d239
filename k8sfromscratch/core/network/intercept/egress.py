"""Finds the egress rules that let clients reach a Service's pods, but not the agent, which has other labels.

In the Service's namespace, `agent_objects` adds the agent to these rules. In other namespaces, the agent's Job cannot own
a policy, so the command refuses to start.

An `ipBlock` with the address of a pod may lack that of the agent, which is not known yet. In other namespaces, such a rule
only causes a warning, because most blocks contain all pods.
"""

from collections.abc import Mapping, Sequence

from k8sfromscratch.api.objects import Object, labels_of
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.core.network.address_ranges import read_block
from k8sfromscratch.core.network.families import parse_address


def find_lost_rules(
    policy: Object, namespace: Object, pod: Object, agent_labels: Mapping[str, str], addresses: Sequence[str] = ()
) -> list[Object]:
    """`namespace` is that of the pod and the agent. Also returns the rules with a block for one of `addresses`."""

    def selects(peer: Object, labels: Mapping[str, str]) -> bool:
        if block := peer.get("ipBlock"):
            return block["cidr"].endswith("/0") and not block.get("except") and _has_address(peer, addresses)
        if "namespaceSelector" in peer:
            is_in_scope = matches(peer["namespaceSelector"], labels_of(namespace))
        else:
            is_in_scope = "podSelector" in peer and policy["metadata"]["namespace"] == pod["metadata"]["namespace"]
        return is_in_scope and matches(peer.get("podSelector", {}), labels)

    return [
        rule
        for rule in policy["spec"].get("egress") or ()
        if "Egress" in policy["spec"]["policyTypes"]
        and any(selects(peer, labels_of(pod)) or _has_address(peer, addresses) for peer in rule.get("to") or ())
        and not any(selects(peer, agent_labels) for peer in rule["to"])
    ]


def _has_address(peer: Object, addresses: Sequence[str]) -> bool:
    block = peer.get("ipBlock")
    ranges = read_block(block["cidr"], block.get("except") or ()) if block else []
    return any(
        each.version == address.version and each.first <= int(address) <= each.last
        for each in ranges
        for address in map(parse_address, addresses)
    )
