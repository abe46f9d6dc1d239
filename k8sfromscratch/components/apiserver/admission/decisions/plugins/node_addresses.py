"""The part of NodeRestriction that keeps a node from claiming the addresses of other nodes and of their pods.

Upstream's plugin has no such rules. Other nodes build their routes and packet rules from these fields, so a node could
receive the packets of other pods, or pass their NetworkPolicies.

Only new values are checked. An existing conflict therefore never blocks another update.
"""

from collections.abc import Iterable, Sequence
from typing import Protocol, cast

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.nodes import node_addresses, pod_cidrs
from k8sfromscratch.api.objects import Object, annotations_of, key_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.network.families import parse_network, read_addresses, unmap_address
from k8sfromscratch.core.network.overlay_entries import BACKEND_TYPE, PUBLIC_IP, list_claims
from k8sfromscratch.core.view import View

_CLONE = "; if this machine is a clone of it, run `ip link delete flannel.1`, and restart flanneld"
"""The device of an earlier release has the address that systemd derives from /etc/machine-id."""

_parse_range = cached()(parse_network)


class PodView(View, Protocol):
    """The apiserver's view."""

    def list_pods_on(self, node: str) -> Sequence[Object]:
        """Returns the pods of a node. `list` would decode those of all nodes."""
        ...


def check_node_addresses(request: AdmissionRequest, node: str, view: View) -> None:
    """Raises Forbidden if the node chooses its own range, or takes over a part of another node's tunnel endpoint."""
    new, old = request.obj or {}, request.old or {}
    if pod_cidrs(new) != pod_cidrs(old):
        raise request.forbidden(f'node "{node}" is not allowed to set its podCIDR')
    if annotations_of(new) == annotations_of(old):
        return
    if _uses_flannel(old) and not _uses_flannel(new):
        raise request.forbidden(f'node "{node}" is not allowed to remove the annotation {BACKEND_TYPE}')
    claims = list_claims(new) - list_claims(old)
    for other in view.list(NODES) if claims else ():
        for kind, value in sorted(claims & list_claims(other)):
            if key_of(other) != node and (kind != PUBLIC_IP or _is_reachable_at(other, value)):
                raise request.forbidden(
                    f'node "{node}" is not allowed to use the {kind} {value} of node "{key_of(other)}";'
                    f" if that machine no longer exists or has a new name, run `kubectl delete node {key_of(other)}`"
                    + (_CLONE if kind == "VtepMAC" else "")
                )


def check_pod_addresses(request: AdmissionRequest, node: str, view: View) -> None:
    """Raises Forbidden if a pod's status gets an address that belongs to another node.

    flannel takes each address from the range of the pod's node. Other network plugins may ignore these ranges, so
    their nodes may report each address that no pod of the range's owner has.
    """
    addresses = _list_addresses(request.obj or {}) - _list_addresses(request.old or {})
    own = (view.get(NODES, node) or {}) if addresses else {}
    for address in sorted(addresses):
        owner = None if _find_owner(address, [own]) else _find_owner(address, view.list(NODES))
        if owner is not None and (_uses_flannel(own) or _has_pod_with(key_of(owner), address, view)):
            raise request.forbidden(
                f'node "{node}" is not allowed to report the address {address} of node "{key_of(owner)}"'
            )


def _uses_flannel(node: Object) -> bool:
    return BACKEND_TYPE in annotations_of(node)


def _is_reachable_at(node: Object, address: str) -> bool:
    """Addresses of machines can be reused or exchanged, so an outdated annotation reserves no address."""
    present = read_addresses(node_addresses(node).get("InternalIP", ()))
    return is_condition_true(node, "Ready") and address in present


def _list_addresses(pod: Object) -> set[str]:
    """A pod that has ended has released its addresses."""
    status = {} if is_terminal(pod) else status_of(pod)
    texts = [status.get("podIP") or "", *(entry.get("ip") or "" for entry in status.get("podIPs") or ())]
    return {str(unmap_address(text)) for text in read_addresses(texts)}


def _find_owner(text: str, nodes: Iterable[Object]) -> Object | None:
    address = unmap_address(text)
    for node in nodes:
        for cidr in pod_cidrs(node):
            try:
                if address in _parse_range(cidr, strict=False):
                    return node
            except ValueError:
                continue  # the API accepts old notations, such as leading zeros
    return None


def _has_pod_with(node: str, address: str, view: View) -> bool:
    return any(address in _list_addresses(pod) for pod in cast(PodView, view).list_pods_on(node))
