"""The controller of ResourceClaims: claims from templates, reservations, and the release of devices."""

import pytest

from k8sfromscratch.components.controller_manager.decisions.devices import resource_claims
from k8sfromscratch.core.plan import Create, Delete, Emit, Patch, Update

TEMPLATE = {
    "metadata": {"name": "one-gpu", "namespace": "default"},
    "spec": {
        "metadata": {"labels": {"team": "a"}, "annotations": {"note": "b"}},
        "spec": {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]}},
    },
}
FINALIZER = "resource.kubernetes.io/delete-protection"
ALLOCATION = {"devices": {"results": [{"request": "gpu", "driver": "d", "pool": "p", "device": "gpu-0"}]}}


def pod(*, uid="u1", status=None, **spec):
    claims = [{"name": "gpu", "resourceClaimTemplateName": "one-gpu"}]
    metadata = {"name": "web", "namespace": "default", "uid": uid}
    return {"kind": "Pod", "metadata": metadata, "spec": {"resourceClaims": claims, **spec}, "status": status or {}}


def claim(name="web-gpu-x", *, owner="u1", deleting=False, finalizers=(), **status):
    metadata = {"name": name, "namespace": "default", "uid": f"uid-{name}", "finalizers": list(finalizers)}
    if owner:
        metadata["annotations"] = {"resource.kubernetes.io/pod-claim-name": "gpu"}
        metadata["ownerReferences"] = [{"kind": "Pod", "name": "web", "uid": owner, "controller": True}]
    if deleting:
        metadata["deletionTimestamp"] = "2020-01-01T00:00:00Z"
    return {"kind": "ResourceClaim", "metadata": metadata, "spec": {}, "status": status}


def consumer(uid="u1"):
    return {"resource": "pods", "name": "web", "uid": uid}


def plan_pod(subject, *claims, templates=(TEMPLATE,)):
    by_name = [{obj["metadata"]["name"]: obj for obj in objs} for objs in (claims, templates)]
    return resource_claims.plan_pod(subject, *by_name)


def test_a_template_becomes_a_claim_that_the_pod_owns():
    (create,) = plan_pod(pod()).steps
    assert isinstance(create, Create)
    metadata = create.object["metadata"]
    assert metadata["generateName"] == "web-gpu-"
    assert metadata["labels"] == {"team": "a"}
    assert metadata["annotations"] == {"note": "b", "resource.kubernetes.io/pod-claim-name": "gpu"}
    assert metadata["ownerReferences"][0]["uid"] == "u1"
    assert create.object["spec"] == TEMPLATE["spec"]["spec"]


def test_the_name_of_a_created_claim_is_written_into_the_status_of_the_pod():
    (patch,) = plan_pod(pod(), claim()).steps
    assert isinstance(patch, Patch)
    assert patch.patch["status"] == {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "web-gpu-x"}]}


def test_a_recorded_claim_needs_no_change_until_it_is_deleted():
    recorded = pod(status={"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "web-gpu-x"}]})
    assert plan_pod(recorded, claim()).steps == ()
    assert isinstance(plan_pod(recorded).steps[0], Create)
    assert isinstance(plan_pod(recorded, claim(owner="other")).steps[0], Create)


def test_a_claim_that_is_not_needed_is_not_created():
    assert plan_pod(pod(status={"resourceClaimStatuses": [{"name": "gpu"}]})).steps == ()


def test_a_missing_template_is_reported():
    plan = plan_pod(pod(), templates=())
    (event,) = plan.steps
    assert isinstance(event, Emit)
    assert event.reason == "FailedResourceClaimCreation"
    assert event.message == (
        'PodResourceClaim gpu: resource claim template "one-gpu": resourceclaimtemplate.resource.k8s.io "one-gpu" not'
        " found"
    )
    assert plan.requeue_after_s


@pytest.mark.parametrize("status", [{"phase": "Succeeded"}, {"phase": "Failed"}])
def test_a_pod_that_has_ended_gets_no_claim(status):
    assert plan_pod(pod(status=status)).steps == ()


def test_a_pod_with_a_fixed_node_reserves_allocated_claims():
    entries = [{"name": "gpu", "resourceClaimName": "shared"}]
    fixed = pod(resourceClaims=entries, nodeName="n1")
    (update,) = plan_pod(fixed, claim("shared", owner="", allocation=ALLOCATION, reservedFor=[consumer("u0")])).steps
    assert update.object["status"]["reservedFor"] == [consumer("u0"), consumer("u1")]
    assert plan_pod(fixed, claim("shared", owner="", reservedFor=[])).steps == ()
    assert plan_pod(pod(resourceClaims=entries), claim("shared", owner="", allocation=ALLOCATION)).steps == ()


def test_the_last_pod_releases_the_devices_and_then_the_finalizer():
    used = claim("shared", owner="", finalizers=["a", FINALIZER], allocation=ALLOCATION, reservedFor=[consumer()])
    (update,) = resource_claims.plan_claim(used, {"u1"}, None).steps
    assert update.subresource == "status"
    assert update.object["status"] == {"reservedFor": []}
    last = update.then(update.object)
    assert last.subresource is None
    assert last.object["metadata"]["finalizers"] == ["a"]


def test_other_pods_keep_the_devices():
    consumers = [consumer("u1"), consumer("u2")]
    used = claim("shared", owner="", finalizers=[FINALIZER], allocation=ALLOCATION, reservedFor=consumers)
    (update,) = resource_claims.plan_claim(used, {"u1"}, None).steps
    assert update.object["status"] == {"allocation": ALLOCATION, "reservedFor": [consumer("u2")]}
    assert update.then is None
    assert resource_claims.plan_claim(used, set(), None).steps == ()


def test_the_claim_of_a_finished_pod_is_deleted():
    finished = pod(status={"phase": "Succeeded"}, nodeName="n1")
    used = claim(finalizers=[FINALIZER], allocation=ALLOCATION, reservedFor=[consumer()])
    update, delete = resource_claims.plan_claim(used, {"u1"}, finished).steps
    assert isinstance(update, Update)
    assert isinstance(delete, Delete)
    assert delete.uid == "uid-web-gpu-x"
    assert resource_claims.plan_claim(claim(), set(), pod()).steps == ()
    assert isinstance(resource_claims.plan_claim(claim(), set(), pod(uid="u2")).steps[0], Delete)


def test_a_deleted_claim_without_users_loses_its_allocation_and_finalizer():
    allocated = claim("shared", owner="", deleting=True, finalizers=[FINALIZER], allocation=ALLOCATION)
    (update,) = resource_claims.plan_claim(allocated, set(), None).steps
    assert update.object["status"] == {"reservedFor": []}
    assert update.then(update.object).object["metadata"]["finalizers"] == []
    (update,) = resource_claims.plan_claim(
        claim("shared", owner="", deleting=True, finalizers=[FINALIZER]), set(), None
    ).steps
    assert update.subresource is None
    used = claim("shared", owner="", deleting=True, finalizers=[FINALIZER], reservedFor=[consumer()])
    assert resource_claims.plan_claim(used, set(), None).steps == ()


@pytest.mark.parametrize(
    ("pod_name", "entry", "expected"),
    [("web", "gpu", "web-gpu-"), ("w" * 60, "g" * 20, "w" * 41 + "-" + "g" * 13)],
)
def test_long_names_are_shortened_in_proportion(pod_name, entry, expected):
    assert resource_claims.build_generate_name(pod_name, entry) == expected
