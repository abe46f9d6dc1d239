"""Finds the pod of each address.

A pod's status contains its address only after its containers have started. For the pods of its own node, the agent reads
the results of the CNI plugin instead, which exist before. The container runtime stores them as files:

    /var/lib/cni/results/cbr0-<sandbox>-eth0
    {"cniArgs": [["K8S_POD_UID", "5d0e…"], …], "result": {"ips": [{"address": "10.244.1.5/24"}]}, …}
"""

import json
from collections.abc import Mapping
from ipaddress import ip_interface

from k8sfromscratch.components.flannel.decisions.policies.objects import Labels, PolicyPod
from k8sfromscratch.components.flannel.decisions.policies.planner import LocatedPod


def read_result(text: str | bytes) -> dict[str, str]:
    """Returns the addresses in a result of the CNI plugin with the uid of their pod.

    Raises ValueError if the text is not a result, for example because the runtime is still writing it.
    """
    try:
        stored = json.loads(text)
        uid = dict(stored.get("cniArgs") or ()).get("K8S_POD_UID")
        entries = (stored.get("result") or {}).get("ips") or ()
        addresses = [ip_interface(entry["address"]).ip for entry in entries]
    except (AttributeError, KeyError, TypeError) as error:
        raise ValueError(f"not a result of a CNI plugin: {error!r}") from error
    return {str(address): uid for address in addresses if not address.is_loopback} if uid else {}


def locate_pods(
    pods: Mapping[str, PolicyPod], namespaces: Mapping[str, Labels], node: str, assigned: Mapping[str, str]
) -> dict[str, LocatedPod]:
    """Returns all pods by their addresses.

    `pods` are the cluster's pods by their uid, `namespaces` the labels of the namespaces, and `assigned` the addresses on
    `node` with the uid of their pod. Addresses of unknown pods are omitted.
    """
    newest: dict[str, PolicyPod] = {}
    mirrors: dict[str, PolicyPod] = {}
    for pod in pods.values():
        if pod.node != node:
            for address in pod.addresses:
                if address not in newest or newest[address].created <= pod.created:
                    newest[address] = pod
        elif pod.static_uid and pod.created <= mirrors.get(pod.static_uid, pod).created:
            mirrors[pod.static_uid] = pod
    # A pod that claims to be the mirror of another pod must not replace it.
    newest |= {address: found for address, uid in assigned.items() if (found := pods.get(uid) or mirrors.get(uid))}
    return {
        address: LocatedPod(pod, namespaces[pod.namespace])
        for address, pod in newest.items()
        if pod.namespace in namespaces
    }
