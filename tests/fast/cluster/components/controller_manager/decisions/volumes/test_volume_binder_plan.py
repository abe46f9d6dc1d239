"""Binding of claims and volumes: which volume a claim gets, phases, events, and what happens after the claim."""

import copy

import hypothesis.strategies as st
import pytest
from hypothesis import given, settings

from k8sfromscratch.api import volume_fields
from k8sfromscratch.components.controller_manager.decisions.volumes import claim_binder, volume_binder
from k8sfromscratch.components.controller_manager.decisions.volumes.claim_binder import Surroundings
from k8sfromscratch.core.plan import Emit, Update
from tests.support.effort import choose

NOW = "2026-03-01T12:00:00Z"
SIZES = ("1Gi", "2Gi", "1500Mi")
MODES = (["ReadWriteOnce"], ["ReadWriteOnce", "ReadOnlyMany"], ["ReadWriteMany"])


def claim_of(make, name="data", size="1Gi", modes=("ReadWriteOnce",), **spec):
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": make.meta(name),
        "spec": {
            "accessModes": list(modes),
            "resources": {"requests": {"storage": size}},
            "volumeMode": "Filesystem",
            "storageClassName": "",
            **spec,
        },
        "status": {"phase": "Pending"},
    }


def volume_of(make, name="v", size="1Gi", modes=("ReadWriteOnce",), *, annotations=None, **spec):
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": make.meta(name, None, annotations=annotations or {}, labels={"disk": name}),
        "spec": {
            "capacity": {"storage": size},
            "accessModes": list(modes),
            "volumeMode": "Filesystem",
            "persistentVolumeReclaimPolicy": "Retain",
            **spec,
        },
        "status": {"phase": "Pending"},
    }


def class_of(make, name="fast", mode="Immediate", provisioner="example.com/disks", **meta):
    return {
        "metadata": make.meta(name, None, **meta),
        "provisioner": provisioner,
        "volumeBindingMode": mode,
    }


class World:
    """The objects of a cluster. `step` plans one object and applies the writes like the apiserver."""

    def __init__(self, make, *objs):
        self.make, self.events, self.pods = make, [], []
        self.claims = {o["metadata"]["name"]: o for o in objs if o.get("kind") == "PersistentVolumeClaim"}
        self.volumes = {o["metadata"]["name"]: o for o in objs if o.get("kind") == "PersistentVolume"}
        self.classes = {o["metadata"]["name"]: o for o in objs if "provisioner" in o}

    def plan_claim(self, name):
        claim = self.claims[name]
        around = Surroundings(
            named=self.volumes.get(claim["spec"].get("volumeName", "")),
            reserved=[v for v in self.volumes.values() if (volume_fields.claim_ref(v) or {}).get("name") == name],
            free=[v for v in self.volumes.values() if volume_fields.claim_ref(v) is None],
            classes=self.classes,
            pods=self.pods,
        )
        return claim_binder.plan(claim, around, NOW)

    def plan_volume(self, name):
        reference = volume_fields.claim_ref(self.volumes[name]) or {}
        return volume_binder.plan(self.volumes[name], self.claims.get(reference.get("name")), NOW)

    def apply(self, plan):
        """Returns the number of writes."""
        writes = 0
        for step in plan.steps:
            if isinstance(step, Emit):
                self.events.append((step.reason, step.message))
                continue
            assert isinstance(step, Update)
            store = self.volumes if step.resource.kind == "PersistentVolume" else self.claims
            name = step.object["metadata"]["name"]
            present = store[name]
            assert step.object["metadata"]["resourceVersion"] == present["metadata"]["resourceVersion"]
            part = step.subresource or "spec"
            written = {**present, "metadata": step.object["metadata"], part: step.object[part]}
            assert written != present, "the write changes nothing"
            store[name] = self.make.changed(written)
            writes += 1
            if step.done:
                self.events.append((step.done.reason, step.done.message))
        return writes

    def settle(self):
        for _ in range(20):
            self.events = []
            plans = [(self.plan_claim, name) for name in self.claims] + [(self.plan_volume, n) for n in self.volumes]
            if not sum([self.apply(plan(name)) for plan, name in plans]):
                return self
        raise AssertionError("the binder never settles")

    def binding(self, claim="data"):
        """Returns the claim's phase and volume."""
        found = self.claims[claim]
        return found["status"]["phase"], found["spec"].get("volumeName")

    def phase(self, volume="v"):
        return self.volumes[volume]["status"]["phase"]


def test_a_claim_gets_the_smallest_volume_that_fits(make):
    world = World(
        make,
        claim_of(make, size="2Gi"),
        volume_of(make, "small", "1Gi"),
        volume_of(make, "large", "9Gi"),
        volume_of(make, "right", "3Gi"),
        volume_of(make, "shared", "2Gi", ("ReadWriteOnce", "ReadWriteMany")),
    ).settle()
    assert world.binding() == ("Bound", "right")
    claim, volume = world.claims["data"], world.volumes["right"]
    assert claim["status"] == {"phase": "Bound", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "3Gi"}}
    assert volume["spec"]["claimRef"]["uid"] == claim["metadata"]["uid"]
    assert volume["status"] == {"phase": "Bound", "lastPhaseTransitionTime": NOW}
    assert {world.phase(name) for name in ("small", "large", "shared")} == {"Available"}
    yes = {"pv.kubernetes.io/bound-by-controller": "yes"}
    assert volume["metadata"]["annotations"] == yes
    assert claim["metadata"]["annotations"] == {**yes, "pv.kubernetes.io/bind-completed": "yes"}


@pytest.mark.parametrize(
    "volume, claim",
    [
        ({"storageClassName": "fast"}, {}),
        ({}, {"storageClassName": "fast"}),
        ({"volumeMode": "Block"}, {}),
        ({"accessModes": ["ReadOnlyMany"]}, {}),
        ({"capacity": {"storage": "1023Mi"}}, {}),
        ({"volumeAttributesClassName": "gold"}, {}),
        ({}, {"selector": {"matchLabels": {"disk": "other"}}}),
        ({"claimRef": {"namespace": "default", "name": "other"}}, {}),
        ({"claimRef": {"namespace": "default", "name": "data", "uid": "an-earlier-claim"}}, {}),
    ],
)
def test_a_volume_that_does_not_fit_stays_free(make, volume, claim):
    world = World(make, claim_of(make, **claim), volume_of(make, **volume)).settle()
    assert world.binding() == ("Pending", None)


def test_selected_labels_decide(make):
    selector = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["b"]}]}
    world = World(make, claim_of(make, selector=selector), volume_of(make, "a"), volume_of(make, "b", "5Gi")).settle()
    assert world.binding() == ("Bound", "b")


def test_a_volume_that_is_reserved_for_the_claim_has_priority(make):
    reference = {"namespace": "default", "name": "data"}
    reserved = volume_of(make, "mine", "9Gi", claimRef=reference, storageClassName="other")
    world = World(make, claim_of(make), volume_of(make, "v"), reserved).settle()
    assert world.binding() == ("Bound", "mine")
    assert "pv.kubernetes.io/bound-by-controller" not in world.volumes["mine"]["metadata"]["annotations"]


def test_a_claim_can_name_its_volume(make):
    wanted = {"volumeName": "v"}
    assert World(make, claim_of(make, **wanted), volume_of(make)).settle().binding() == ("Bound", "v")
    assert World(make, claim_of(make, **wanted)).settle().binding() == ("Pending", "v")
    small = World(make, claim_of(make, size="2Gi", **wanted), volume_of(make)).settle()
    assert small.events == [("VolumeMismatch", 'Cannot bind to requested volume "v": requested PV is too small')]
    taken = volume_of(make, claimRef={"namespace": "default", "name": "other"})
    world = World(make, claim_of(make, **wanted), taken).settle()
    assert world.events == [("FailedBinding", 'volume "v" already bound to a different claim.')]


def test_a_claim_without_a_class_or_a_volume_reports_it(make):
    world = World(make, claim_of(make)).settle()
    text = "no persistent volumes available for this claim and no storage class is set"
    assert world.events == [("FailedBinding", text)]


def test_a_provisioner_is_requested_once(make):
    world = World(make, claim_of(make, storageClassName="fast"), class_of(make)).settle()
    ((reason, message),) = world.events
    assert reason == "ExternalProvisioning" and "'example.com/disks'" in message
    assert world.claims["data"]["metadata"]["annotations"] == {
        "volume.beta.kubernetes.io/storage-provisioner": "example.com/disks",
        "volume.kubernetes.io/storage-provisioner": "example.com/disks",
    }


@pytest.mark.parametrize(
    "provisioner, message",
    [
        (None, 'storageclass.storage.k8s.io "fast" not found'),
        ("kubernetes.io/no-provisioner", "no volume plugin matched name: kubernetes.io/no-provisioner"),
    ],
)
def test_a_class_that_cannot_provision_is_reported(make, provisioner, message):
    classes = [class_of(make, provisioner=provisioner)] if provisioner else []
    world = World(make, claim_of(make, storageClassName="fast"), *classes).settle()
    assert world.events == [("ProvisioningFailed", message)]


def test_with_a_delay_the_scheduler_chooses_first(make):
    delayed = class_of(make, mode="WaitForFirstConsumer")
    free = volume_of(make, storageClassName="fast")
    world = World(make, claim_of(make, storageClassName="fast"), delayed, free).settle()
    assert world.binding() == ("Pending", None)
    assert world.events == [("WaitForFirstConsumer", "waiting for first consumer to be created before binding")]
    world.pods = [make.pod("b", node=""), make.pod("a", node=""), make.pod("c"), make.pod("d", node="", phase="Failed")]
    assert world.settle().events == [("WaitForPodScheduled", "waiting for pods a,b to be scheduled")]
    world.pods = [make.pod("a", node="")]
    assert world.settle().events == [("WaitForPodScheduled", "waiting for pod a to be scheduled")]
    chosen = copy.deepcopy(world.claims["data"])
    chosen["metadata"]["annotations"] = {"volume.kubernetes.io/selected-node": "n1"}
    world.claims["data"] = make.changed(chosen)
    assert [reason for reason, _ in world.settle().events] == ["ExternalProvisioning"]


def test_a_new_default_class_applies_to_waiting_claims(make):
    world = World(make, claim_of(make))
    del world.claims["data"]["spec"]["storageClassName"]
    world.settle()
    marked = {"storageclass.kubernetes.io/is-default-class": "true"}
    world.classes = {"fast": class_of(make, annotations=marked)}
    assert world.settle().claims["data"]["spec"]["storageClassName"] == "fast"
    none = World(make, claim_of(make), class_of(make, annotations=marked)).settle()
    assert none.claims["data"]["spec"]["storageClassName"] == "", "the claim rejects dynamic volumes"


def bound(make, **spec):
    return World(make, claim_of(make), volume_of(make, **spec)).settle()


def test_a_bound_claim_without_its_volume_is_lost(make):
    world = bound(make)
    del world.volumes["v"]
    plan = world.plan_claim("data")
    world.apply(plan)
    assert world.events[-1][0] == "ClaimLost"
    assert world.claims["data"]["status"] == {"phase": "Lost"}
    assert world.settle().events == []


def test_a_claim_that_is_bound_to_the_volume_of_another_one_is_lost(make):
    world = bound(make)
    world.volumes["v"]["spec"]["claimRef"] = {"namespace": "default", "name": "data", "uid": "another"}
    world.apply(world.plan_claim("data"))
    assert world.events[-1][0] == "ClaimMisbound" and world.binding()[0] == "Lost"


def test_the_capacity_of_a_bound_claim_is_not_overwritten(make):
    """The volume can be larger while its file system is not resized yet."""
    world = bound(make)
    world.volumes["v"]["spec"]["capacity"] = {"storage": "5Gi"}
    assert world.settle().claims["data"]["status"]["capacity"] == {"storage": "1Gi"}


def test_a_new_claim_gets_the_size_of_a_file_system_that_was_not_resized(make):
    """The volume's former claim was deleted before a node extended the file system."""
    unfinished = {volume_fields.SIZE_BEFORE_EXPANSION: "1Gi"}
    world = World(make, claim_of(make), volume_of(make, size="5Gi", annotations=unfinished)).settle()
    assert world.claims["data"]["status"]["capacity"] == {"storage": "1Gi"}


@pytest.mark.parametrize(
    "spec, annotations, phases",
    [
        ({}, {}, ["Released"]),
        (
            {"persistentVolumeReclaimPolicy": "Delete"},
            {volume_fields.PROVISIONED_BY: "example.com/disks"},
            ["Released"],
        ),
        ({"persistentVolumeReclaimPolicy": "Delete", "csi": {}}, {}, ["Released"]),
        ({"persistentVolumeReclaimPolicy": "Delete"}, {}, ["Released", "Failed"]),
        ({"persistentVolumeReclaimPolicy": "Recycle"}, {}, ["Released", "Failed"]),
    ],
)
def test_what_happens_to_a_volume_after_its_claim(make, spec, annotations, phases):
    world = bound(make, annotations=annotations, **spec)
    del world.claims["data"]
    assert volume_binder.is_claim_missing(world.volumes["v"], None)
    seen = []
    while world.apply(world.plan_volume("v")):
        seen.append(world.phase())
    assert seen == phases
    assert world.volumes["v"]["spec"]["claimRef"]["name"] == "data", "no other claim can get the data"


def test_a_new_claim_of_the_same_name_does_not_get_the_old_volume(make):
    world = bound(make)
    world.claims["data"] = claim_of(make)
    world.settle()
    assert (world.binding(), world.phase()) == (("Pending", None), "Released")
    del world.volumes["v"]["spec"]["claimRef"]  # how an administrator releases the volume
    world.settle()
    assert world.binding() == ("Bound", "v")


def test_a_volume_whose_claim_has_another_one_becomes_free(make):
    world = bound(make)
    reference = world.volumes["v"]["spec"]["claimRef"]
    by_controller = volume_of(make, "w", claimRef=reference, annotations={volume_fields.BOUND_BY_CONTROLLER: "yes"})
    by_user = volume_of(make, "x", claimRef=reference)
    world.volumes |= {"w": by_controller, "x": by_user}
    world.settle()
    assert "claimRef" not in world.volumes["w"]["spec"]
    assert "uid" not in world.volumes["x"]["spec"]["claimRef"]
    assert (world.phase("w"), world.phase("x")) == ("Available", "Available")


def test_a_superfluous_provisioned_volume_is_released(make):
    world = bound(make)
    extra = volume_of(
        make,
        "w",
        claimRef=world.volumes["v"]["spec"]["claimRef"],
        persistentVolumeReclaimPolicy="Delete",
        annotations={volume_fields.PROVISIONED_BY: "example.com/disks"},
    )
    world.volumes["w"] = extra
    assert world.settle().phase("w") == "Released"


def test_different_volume_modes_are_reported_on_both_objects(make):
    world = World(make, claim_of(make), volume_of(make, volumeMode="Block"))
    reference = {"namespace": "default", "name": "data", "uid": world.claims["data"]["metadata"]["uid"]}
    world.volumes["v"]["spec"]["claimRef"] = reference
    assert [reason for reason, _ in world.settle().events].count("VolumeMismatch") == 2


objects_of_users = st.tuples(
    st.sampled_from(["claim", "volume", "delete claim", "delete volume"]),
    st.integers(0, 3),
    st.sampled_from(SIZES),
    st.sampled_from(MODES),
)


@settings(max_examples=choose(20, search=150))
@given(st.lists(objects_of_users, max_size=14), st.data())
def test_any_order_of_events_leads_to_a_correct_binding(make, changes, data):
    """Plans of single objects run between the users' changes, so bindings can be interrupted after each write."""
    world = World(make)
    for action, number, size, modes in changes:
        name = f"o{number}"
        match action:
            case "claim":
                world.claims.setdefault(name, claim_of(make, name, size, modes))
            case "volume":
                world.volumes.setdefault(name, volume_of(make, name, size, modes))
            case "delete claim":
                world.claims.pop(name, None)
            case "delete volume":
                world.volumes.pop(name, None)
        for kind, planned in data.draw(st.lists(st.tuples(st.booleans(), st.integers(0, 3)), max_size=4)):
            if kind and f"o{planned}" in world.claims:
                world.apply(world.plan_claim(f"o{planned}"))
            elif not kind and f"o{planned}" in world.volumes:
                world.apply(world.plan_volume(f"o{planned}"))
    world.settle()
    owners = [v["spec"]["claimRef"]["uid"] for v in world.volumes.values() if v["status"]["phase"] == "Bound"]
    assert len(owners) == len(set(owners))
    free = [v for v in world.volumes.values() if volume_fields.claim_ref(v) is None]
    for claim in world.claims.values():
        phase, name = claim["status"]["phase"], claim["spec"].get("volumeName")
        volume = world.volumes.get(name)
        if phase == "Bound":
            assert volume["spec"]["claimRef"]["uid"] == claim["metadata"]["uid"]
            assert set(claim["spec"]["accessModes"]) <= set(volume["spec"]["accessModes"])
            assert volume_fields.capacity_of(volume) >= volume_fields.requested_size(claim)
        elif phase == "Lost":
            assert volume is None or volume["spec"].get("claimRef", {}).get("uid") != claim["metadata"]["uid"]
        else:
            assert not any(
                set(claim["spec"]["accessModes"]) <= set(v["spec"]["accessModes"])
                and volume_fields.capacity_of(v) >= volume_fields.requested_size(claim)
                for v in free
            )
