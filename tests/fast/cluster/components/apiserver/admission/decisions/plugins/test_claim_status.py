"""Which permissions a change of a ResourceClaim's status needs, in addition to `resourceclaims/status`."""

import pytest

from k8sfromscratch.api.errors import Invalid
from k8sfromscratch.api.registry import RESOURCE_CLAIMS
from k8sfromscratch.components.apiserver.admission.decisions.plugins.claim_status import ClaimStatusRights
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.identity.access import Decision, UserInfo
from tests.support.fakes.views import MemoryView

DRIVER = UserInfo("system:serviceaccount:gpu:driver", extra={"authentication.kubernetes.io/node-name": ("n1",)})
ELSEWHERE = UserInfo(DRIVER.name, extra={"authentication.kubernetes.io/node-name": ("n2",)})


def allocation(*nodes, key="metadata.name"):
    fields = [{"key": key, "operator": "In", "values": list(nodes)}]
    return {"nodeSelector": {"nodeSelectorTerms": [{"matchFields": fields}]}}


def device(name="gpu-0", driver="gpu", **more):
    return {"driver": driver, "pool": "p", "device": name, **more}


N1 = {"allocation": allocation("n1")}
READY = {"conditions": [{"type": "Ready"}]}


@pytest.mark.parametrize(
    ("before", "after", "user", "needed"),
    [
        ({}, N1, DRIVER, ["update binding"]),
        (N1, {**N1, "reservedFor": [{"uid": "u"}]}, DRIVER, ["update binding"]),
        ({**N1, "reservedFor": []}, N1, DRIVER, []),
        (N1, {**N1, "devices": [device()]}, DRIVER, ["associated-node:update driver gpu"]),
        (N1, {**N1, "devices": [device()]}, DRIVER, ["arbitrary-node:update driver gpu"]),
        (N1, {**N1, "devices": [device()]}, ELSEWHERE, ["arbitrary-node:update driver gpu"]),
        (N1, {**N1, "devices": [device()]}, UserInfo("ann", extra=DRIVER.extra), ["arbitrary-node:update driver gpu"]),
        ({**N1, "devices": [device()]}, N1, ELSEWHERE, ["arbitrary-node:update driver gpu"]),
        ({**N1, "devices": [device()]}, {}, DRIVER, ["update binding"]),
        (
            {**N1, "devices": [device(), device(driver="nic")]},
            {**N1, "devices": [device(driver="nic", **READY), device()]},
            DRIVER,
            ["associated-node:update driver nic"],
        ),
    ],
)
def test_each_field_needs_its_permission(before, after, user, needed) -> None:
    request = AdmissionRequest(
        "UPDATE", RESOURCE_CLAIMS, "status", "default", "c", user, {"status": after}, {"status": before}, verb="update"
    )
    allowed = set(needed)

    def authorize(a, view):
        assert (a.group, a.resource, a.namespace) == (
            "resource.k8s.io",
            "resourceclaims",
            "default" if a.subresource == "driver" else "",
        )
        return Decision(f"{a.verb} {a.subresource} {a.name}".strip() in allowed)

    plugin = ClaimStatusRights(authorize)
    plugin.validate(request, MemoryView())
    while allowed:
        allowed.pop()
        with pytest.raises(Invalid, match=r'requires resource="resourceclaims/(binding|driver)", verb='):
            plugin.validate(request, MemoryView())


@pytest.mark.parametrize(
    "spread", [allocation("n1", "n2"), allocation("n1", key="metadata.namespace"), {"devices": {}}]
)
def test_a_claim_for_several_nodes_belongs_to_no_node(spread) -> None:
    before, after = {"allocation": spread}, {"allocation": spread, "devices": [device()]}
    request = AdmissionRequest(
        "UPDATE", RESOURCE_CLAIMS, "status", "default", "c", DRIVER, {"status": after}, {"status": before}, verb="patch"
    )
    plugin = ClaimStatusRights(lambda a, view: Decision(a.verb == "associated-node:patch"))
    with pytest.raises(Invalid) as error:
        plugin.validate(request, MemoryView())
    assert error.value.message.endswith(
        'requires resource="resourceclaims/driver", verb="[arbitrary-node:patch]" permission:'
        ' resourceclaims.resource.k8s.io "gpu" is forbidden: User "system:serviceaccount:gpu:driver" cannot'
        ' arbitrary-node:patch resource "resourceclaims/driver" in API group "resource.k8s.io" in the namespace'
        ' "default"'
    )
