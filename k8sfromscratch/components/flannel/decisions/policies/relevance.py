"""Selects the NetworkPolicies and pods that can affect the rules of one node, without reading all others.

    pods of the node ──► policies that apply to them ──► pods that their rules name ──► all pods with the same addresses

The planner computes the same table from this part as from the whole cluster.
"""

import itertools
from collections.abc import Iterable, Iterator

from k8sfromscratch.api.selectors.indexes import LabelIndex, SelectorIndex
from k8sfromscratch.components.flannel.decisions.policies.objects import (
    Labels,
    PodSelector,
    Policy,
    PolicyPod,
    PortName,
)


class PolicyObjects:
    """The namespaces, pods and NetworkPolicies of the cluster. A value of None removes an object."""

    def __init__(self, node: str) -> None:
        self.namespaces: dict[str, Labels] = {}
        self.policies: dict[str, Policy] = {}
        self.pods: dict[str, PolicyPod] = {}
        """By uid."""
        self._node, self._numbers = node, itertools.count()
        self._order: dict[str, int] = {}
        """Uid of a pod -> the number of its last change."""
        self._own: set[str] = set()
        self._by_address: dict[str, tuple[str, ...]] = {}
        self._namespace_labels, self._pod_labels = LabelIndex[str](), LabelIndex[str]()
        self._selectors = SelectorIndex[str]()

    def put_namespace(self, name: str, labels: Labels | None) -> None:
        if labels is None:
            self.namespaces.pop(name, None)
            self._namespace_labels.remove(name)
        else:
            self.namespaces[name] = labels
            self._namespace_labels.put(name, "", labels)

    def put_policy(self, key: str, policy: Policy | None) -> None:
        if policy is None:
            self.policies.pop(key, None)
            self._selectors.remove(key)
        else:
            self.policies[key] = policy
            self._selectors.put(key, [policy.namespace], [policy.pods])

    def put_pod(self, uid: str, pod: PolicyPod | None) -> None:
        old = self.pods.pop(uid, None)
        for address in set(old.addresses) if old is not None else ():
            if others := tuple(other for other in self._by_address.pop(address) if other != uid):
                self._by_address[address] = others
        self._own.discard(uid)
        if pod is None:
            self._order.pop(uid, None)
            self._pod_labels.remove(uid)
            return
        self.pods[uid], self._order[uid] = pod, next(self._numbers)
        self._pod_labels.put(uid, pod.namespace, pod.labels)
        for address in pod.addresses:
            self._by_address[address] = (*self._by_address.get(address, ()), uid)
        if pod.node == self._node:
            self._own.add(uid)

    def select(self, assigned: Iterable[str]) -> tuple[list[Policy], dict[str, PolicyPod]]:
        """Returns the relevant policies, and the relevant pods by uid. `assigned` are the uids with an address on the node.

        If the cluster has policies, the result has at least one, because the table then drops the packets of unknown pods.
        """
        uids = self._own | {uid for uid in assigned if uid in self.pods}
        keys = {key for uid in uids for key in self._selectors.find(self.pods[uid].namespace, self.pods[uid].labels)}
        policies = [self.policies[key] for key in sorted(keys)]
        if any(map(_names_ports_of_any_pod, policies)):
            return policies, self.pods
        rules = [rule for policy in policies for rule in (*(policy.ingress or ()), *(policy.egress or ()))]
        for selector in {selector for rule in rules for selector in rule.peers.pods}:
            uids.update(self._find_pods(selector))
        uids |= {other for uid in uids for address in self.pods[uid].addresses for other in self._by_address[address]}
        pods = {uid: self.pods[uid] for uid in sorted(uids, key=self._order.__getitem__)}
        return policies or [*itertools.islice(self.policies.values(), 1)], pods

    def _find_pods(self, selector: PodSelector) -> Iterator[str]:
        for namespace in (
            [selector.namespace] if selector.namespace else self._namespace_labels.find("", selector.namespaces)
        ):
            yield from self._pod_labels.find(namespace, selector.pods)


def _names_ports_of_any_pod(policy: Policy) -> bool:
    """Returns whether an egress rule allows a named port of pods that no selector chooses."""
    return any(
        isinstance(port, PortName)
        for rule in policy.egress or ()
        if rule.peers.everyone or rule.peers.ranges
        for port in rule.ports or ()
    )
