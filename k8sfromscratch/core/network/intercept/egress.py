"""Finds the egress rules that let clients reach a Service's pods, but not the agent, which has other labels.

In the Service's namespace, `agent_objects` adds the agent to these rules. In other namespaces, the agent's Job cannot own
a policy, so the command refuses to start.
"""

from collections.abc import Mapping

from k8sfromscratch.api.objects import Object, labels_of
from k8sfromscratch.api.selectors.labels import matches


def find_lost_rules(policy: Object, namespace: Object, pod: Object, agent_labels: Mapping[str, str]) -> list[Object]:
    """`namespace` is that of the pod and the agent."""

    def selects(peer: Object, labels: Mapping[str, str]) -> bool:
        if "namespaceSelector" in peer:
            is_in_scope = matches(peer["namespaceSelector"], labels_of(namespace))
        else:
            is_in_scope = "podSelector" in peer and policy["metadata"]["namespace"] == pod["metadata"]["namespace"]
        return is_in_scope and matches(peer.get("podSelector", {}), labels)

    return [
        rule
        for rule in policy["spec"].get("egress") or ()
        if "Egress" in policy["spec"]["policyTypes"]
        and any(selects(peer, labels_of(pod)) for peer in rule.get("to") or ())
        and not any(selects(peer, agent_labels) for peer in rule["to"])
    ]
