"""Computes the nftables table that enforces the NetworkPolicies for the pods of one node.

    forward ─┬─ the client is a pod of this node ─► from-pods ─ map egress-pods (address) ──► egress-… chain
             └─ the server is a pod of this node ─► to-pods ─── map ingress-pods (address) ─► ingress-… chain

Only forwarded packets are checked. The node's own traffic with its pods, for example that of probes, is always allowed,
as the API requires.

The maps contain all pods of the node, also those without policies. If an address is missing, the planner does not know
yet which policies apply to it, and the packet is dropped. A new pod can therefore not send or receive anything before
its policies apply. Without any NetworkPolicy in the cluster, the table has no rules.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from k8sfromscratch.components.flannel.decisions.policies.chains import (
    ALLOW_ALL,
    EGRESS,
    INGRESS,
    Chains,
    NamedPortSet,
    PodSet,
    build_chains,
)
from k8sfromscratch.components.flannel.decisions.policies.objects import Labels, Policy, PolicyPod
from k8sfromscratch.components.flannel.decisions.policies.rules import merge_egress, merge_ingress
from k8sfromscratch.core.network.nft_table import Family, Table

TABLE = "network-policies"

_HOOK = "type filter hook forward priority filter ; policy accept ;"


class LocatedPod(NamedTuple):
    """The pod that has an address."""

    pod: PolicyPod
    namespace_labels: Labels


class _Restrictions(NamedTuple):
    """The chains of a pod of this node."""

    ingress: Chains
    egress: Chains


class PolicyPlanner:
    """Remembers the parts of the last table, so that a changed pod costs little."""

    def __init__(self, family: Family, bridge: str) -> None:
        """`bridge` is the interface to which the node's pods are connected."""
        self._family, self._bridge = family, bridge
        self._policies: dict[str, list[Policy]] = {}
        self._pods: Mapping[str, LocatedPod] = {}
        self._restrictions: dict[str, _Restrictions] = {}
        self._sets: dict[str, dict[str, str]] = {}

    def plan(
        self,
        policies: Iterable[Policy],
        pods: Mapping[str, LocatedPod],
        own: Collection[str],
        ranges: Collection[str],
    ) -> Table:
        """Returns the node's table.

        `pods` contains the pods of the cluster by address, `own` the addresses of this node's pods, and `ranges` the
        address ranges of this node (`spec.podCIDRs`). All are of the planner's address family.
        """
        by_namespace: dict[str, list[Policy]] = {}
        for policy in policies:
            by_namespace.setdefault(policy.namespace, []).append(policy)
        if not by_namespace:
            self._policies, self._pods, self._restrictions, self._sets = {}, {}, {}, {}
            return self._build_table({"forward": ()}, {}, {})
        changed = {a for a in self._pods.keys() | pods.keys() if self._pods.get(a) != pods.get(a)}
        self._update_restrictions(by_namespace, pods, own)
        definitions = {
            name: definition
            for restrictions in self._restrictions.values()
            for chains in restrictions
            for name, definition in chains.sets.items()
        }
        self._update_sets(definitions, pods, changed)
        self._policies, self._pods = by_namespace, pods
        return self._build_table(
            _write_base_chains(self._family, self._bridge, ranges), definitions, self._restrictions
        )

    def _update_restrictions(
        self,
        policies: Mapping[str, list[Policy]],
        pods: Mapping[str, LocatedPod],
        own: Collection[str],
    ) -> None:
        """Computes the chains of pods whose labels or ports changed, or whose namespace has changed policies."""
        known: dict[tuple[object, ...], _Restrictions] = {}
        before, self._restrictions = self._restrictions, {}
        for address in own:
            pod = pods[address].pod
            applied = policies.get(pod.namespace, [])
            old = self._pods[address].pod if address in before and address in self._pods else None
            if old and (old.labels, old.ports, self._policies.get(old.namespace, [])) == (
                pod.labels,
                pod.ports,
                applied,
            ):
                self._restrictions[address] = before[address]
                continue
            selected = [policy for policy in applied if policy.pods.matches(pod.labels)]
            key = (*map(id, selected), pod.ports)
            if key not in known:
                known[key] = _restrict(pod, selected, self._family)
            self._restrictions[address] = known[key]

    def _update_sets(
        self, definitions: Mapping[str, PodSet | NamedPortSet], pods: Mapping[str, LocatedPod], changed: Iterable[str]
    ) -> None:
        """Fills new sets, and changes only the elements of changed pods in the others. An unchanged set stays the same
        object, so that a comparison of two tables can skip it.
        """
        before, self._sets = self._sets, {}
        index = _index_labels(pods) if definitions.keys() - before.keys() else {}
        for name, definition in definitions.items():
            if name not in before:
                self._sets[name] = {
                    element: ""
                    for address in _find_candidates(definition, index, pods)
                    for element in definition.list_elements(address, *pods[address])
                }
                continue
            elements = before[name]
            for address in changed:
                old, new = (
                    definition.list_elements(address, *state[address]) if address in state else []
                    for state in (self._pods, pods)
                )
                if old != new:
                    removed = set(old)
                    elements = {key: "" for key in elements if key not in removed} | dict.fromkeys(new, "")
            self._sets[name] = elements

    def _build_table(
        self,
        base_chains: Mapping[str, tuple[str, ...]],
        definitions: Mapping[str, PodSet | NamedPortSet],
        restrictions: Mapping[str, _Restrictions],
    ) -> Table:
        return Table(
            TABLE,
            {"forward": _HOOK},
            _declare(self._family),
            chains={
                **base_chains,
                **{name: rules for r in restrictions.values() for c in r for name, rules in c.chains.items()},
            },
            elements={
                "ingress-pods": {address: r.ingress.verdict for address, r in restrictions.items()},
                "egress-pods": {address: r.egress.verdict for address, r in restrictions.items()},
                "own-addresses": {f"{address} . {address}": "" for address in restrictions},
                **self._sets,
            },
            sets={name: definition.define(self._family) for name, definition in definitions.items()},
            family=self._family.keyword,
        )


def _index_labels(pods: Mapping[str, LocatedPod]) -> dict[tuple[str, str], list[str]]:
    """Returns the addresses of the pods by (label, value)."""
    index: dict[tuple[str, str], list[str]] = {}
    for address, located in pods.items():
        for label in located.pod.labels.items():
            index.setdefault(label, []).append(address)
    return index


def _find_candidates(
    definition: PodSet | NamedPortSet, index: Mapping[tuple[str, str], list[str]], pods: Mapping[str, LocatedPod]
) -> Iterable[str]:
    """Returns the addresses of all pods that the set can contain, and possibly of others.

    Most selectors require a label. Without the index, 1,000 selectors would compare themselves with each pod.
    """
    if isinstance(definition, NamedPortSet):
        return pods
    found = dict[str, None]()
    for selector in definition.pods:
        label = next((each for each in selector.pods.requirements if each.operator == "In"), None)
        if label is None:
            return pods
        for value in label.values:
            found |= dict.fromkeys(index.get((label.key, value), ()))
    return found


def _restrict(pod: PolicyPod, policies: Iterable[Policy], family: Family) -> _Restrictions:
    ingress = [policy for policy in policies if policy.ingress is not None]
    egress = [policy for policy in policies if policy.egress is not None]
    return _Restrictions(
        build_chains(
            merge_ingress([rule for policy in ingress for rule in policy.ingress or ()], dict(pod.ports)),
            INGRESS,
            family,
            _name(ingress),
        )
        if ingress
        else ALLOW_ALL,
        build_chains(
            merge_egress([rule for policy in egress for rule in policy.egress or ()]), EGRESS, family, _name(egress)
        )
        if egress
        else ALLOW_ALL,
    )


def _name(policies: list[Policy]) -> str:
    """Returns a readable name for the chains of these policies: that of the first one and the number of others."""
    first = min(policies, key=lambda policy: policy.name)
    return f"{first.namespace}/{first.name}" + (f"-and-{len(policies) - 1}-more" if len(policies) > 1 else "")


def _declare(family: Family) -> dict[str, str]:
    return {
        "map ingress-pods": f"type {family.address} : verdict ;",
        "map egress-pods": f"type {family.address} : verdict ;",
        "set own-addresses": f"type {family.address} . {family.address} ;",
        "counter ingress-denied": "",
        "counter egress-denied": "",
        "counter unknown-pods": "",
    }


def _write_base_chains(family: Family, bridge: str, ranges: Collection[str]) -> dict[str, tuple[str, ...]]:
    """Returns the chains for all forwarded packets. Without ranges, the node's pods have no addresses of this family.

    Errors such as "fragmentation needed" belong to an allowed connection (`related`). A policy recognizes pods by their
    addresses, so pods cannot send packets with addresses of other networks.
    """
    source, own = f"{family.keyword} saddr", f"{{ {', '.join(sorted(ranges))} }}"
    client, server = f"ct original {source}", f"ct reply {source}"
    from_bridge, to_bridge = f'iifname "{bridge}"', f'oifname "{bridge}"'
    to_itself = f"{client} . {server} @own-addresses return"  # through a Service
    return {
        "forward": (
            *(("icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept",) if family.version == 6 else ()),
            "ct state vmap { related : accept, invalid : goto no-connection, untracked : goto no-connection }",
            *(
                (
                    f"{from_bridge} {source} != {own} drop",
                    f"{client} {own} jump from-pods",
                    f"{server} {own} jump to-pods",
                )
                if ranges
                else (f"{from_bridge} drop", f"{to_bridge} drop")
            ),
        ),
        "no-connection": (f"{from_bridge} drop", f"{to_bridge} drop"),
        "from-pods": (f"{client} vmap @egress-pods", "counter name unknown-pods drop"),
        "to-pods": (f"{server} vmap @ingress-pods", "counter name unknown-pods drop"),
        "ingress-denied": (to_itself, "counter name ingress-denied drop"),
        "egress-denied": (to_itself, "counter name egress-denied drop"),
    }
