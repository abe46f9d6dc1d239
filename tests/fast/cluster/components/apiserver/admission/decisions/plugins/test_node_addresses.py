"""NodeRestriction: a node cannot claim the addresses of other nodes and of their pods."""

import base64
from contextlib import AbstractContextManager, nullcontext
from typing import Any

import pytest

from k8sfromscratch.api.errors import Forbidden
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.components.apiserver.admission.decisions.plugins.noderestriction import NodeRestriction
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.network.overlay_entries import IPV4, IPV6, build_annotations
from tests.support.fakes.views import MemoryView

KUBELET = UserInfo("system:node:n1", ("system:nodes",))
KEY = base64.b64encode(bytes(32)).decode()


def build_node(number: int, annotations: dict[str, str] | None = None, ready: str = "True") -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": f"n{number}", "annotations": annotations or {}},
        "spec": {"podCIDRs": [f"10.244.{number}.0/24", f"fd00:{number}::/64"]},
        "status": {
            "addresses": [{"type": "InternalIP", "address": f"192.0.2.{number}"}],
            "conditions": [{"type": "Ready", "status": ready}],
        },
    }


def build_pod(node: str, *addresses: str) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"on-{node}", "namespace": "a"},
        "spec": {"nodeName": node},
        "status": {"podIPs": [{"ip": address} for address in addresses]},
    }


def announce(number: int, **data: Any) -> dict[str, str]:
    return build_annotations("vxlan", f"192.0.2.{number}", {"VtepMAC": f"02:00:00:00:0a:0{number}"} | data)


def write(new: Object, old: Object | None, *others: Object, subresource: str = "status") -> None:
    resource, metadata = (NODES if new["kind"] == "Node" else PODS), new["metadata"]
    operation = "UPDATE" if old else "CREATE"
    request = AdmissionRequest(
        operation, resource, subresource, metadata.get("namespace", ""), metadata["name"], KUBELET, new, old
    )
    NodeRestriction().validate(request, MemoryView(*others))


def expect(message: str) -> AbstractContextManager[Any]:
    return pytest.raises(Forbidden, match=message) if message else nullcontext()


@pytest.mark.parametrize("old", [None, build_node(1) | {"spec": {}}])
def test_a_node_cannot_choose_its_range(old: Object | None) -> None:
    write(build_node(1) | {"spec": {}}, old, subresource="")
    with expect("not allowed to set its podCIDR"):
        write(build_node(1) | {"spec": {"podCIDR": "0.0.0.0/0"}}, old, subresource="")


@pytest.mark.parametrize("subresource", ["", "status"])
@pytest.mark.parametrize(
    ("annotations", "message"),
    [
        (announce(1, VtepMAC="02:00:00:00:0a:09"), ""),
        (announce(1) | {IPV4.backend_data: "[1]", IPV4.public_ip: "x"}, ""),
        (announce(1, VtepMAC="02:00:00:00:0A:02"), 'VtepMAC 02:00:00:00:0a:02 of node "n2"'),
        (announce(1) | {IPV6.backend_data: announce(2)[IPV4.backend_data]}, "VtepMAC"),
        (announce(1, PublicKey=KEY), "PublicKey"),
        (announce(1) | {IPV4.public_ip: "192.0.2.2"}, 'public address 192.0.2.2 of node "n2"'),
        (announce(1) | {f"{IPV4.public_ip}-overwrite": "192.0.2.2"}, "public address"),
        (announce(1) | {IPV4.public_ip: "192.0.2.3"}, ""),  # that machine is gone
        (announce(1) | {IPV4.public_ip: "192.0.2.9"}, ""),  # that machine has moved
        ({}, "not allowed to remove the annotation"),
    ],
)
def test_a_node_cannot_use_the_tunnel_of_another(annotations: dict[str, str], message: str, subresource: str) -> None:
    old, moved = build_node(1, announce(1)), build_node(4, announce(4) | {IPV4.public_ip: "192.0.2.9"})
    others = build_node(2, announce(2, PublicKey=KEY)), build_node(3, announce(3), "Unknown"), moved
    with expect(message):
        write(build_node(1, annotations), old, old, *others, subresource=subresource)


def test_a_renamed_or_cloned_machine_gets_instructions_and_can_follow_them() -> None:
    new, old = build_node(1, announce(2)), build_node(1)
    with expect("VtepMAC .* new name, run `kubectl delete node n2`; .* clone .* flannel.1"):
        write(new, old, old, build_node(2, announce(2)))
    write(new, old, old)


def test_an_existing_conflict_blocks_no_update() -> None:
    """The same writes are rejected if they cause the conflict."""
    node, other = build_node(1, announce(2) | {"a": "b"}), build_node(2, announce(2))
    write(node, build_node(1, announce(2)), other)
    with expect("VtepMAC"):
        write(node, build_node(1), other)
    pod, nodes = build_pod("n1", "10.244.2.5"), (build_node(1, announce(1)), build_node(2))
    write(pod, pod, *nodes)
    with expect("of node"):
        write(pod, build_pod("n1"), *nodes)


@pytest.mark.parametrize(
    ("address", "with_flannel", "with_other_plugin"),
    [
        ("10.244.1.5", "", ""),
        ("192.0.2.1", "", ""),
        ("10.244.2.5", 'address 10.244.2.5 of node "n2"', "of node"),
        ("::ffff:10.244.2.5", "of node", "of node"),
        ("fd00:2:0::5", "of node", "of node"),
        ("10.244.2.6", "of node", ""),
    ],
)
def test_a_pod_cannot_have_an_address_of_another_node(address: str, with_flannel: str, with_other_plugin: str) -> None:
    others = build_node(2), build_pod("n2", "10.244.2.5", "fd00:2::5")
    for annotations, message in ((announce(1), with_flannel), ({}, with_other_plugin)):
        with expect(message):
            write(build_pod("n1", address), build_pod("n1"), build_node(1, annotations), *others)
