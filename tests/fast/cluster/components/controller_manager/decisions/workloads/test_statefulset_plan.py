"""StatefulSets: stable names, order of creation, volume claims, and rolling updates."""

import hypothesis.strategies as st
import pytest
from hypothesis import given, settings

from tests.support.cluster.controller_manager.statefulset_plan import World, owners, stateful_set, with_claims
from tests.support.effort import choose


def test_pods_are_created_in_order_after_the_previous_one_is_ready(make):
    world = World(make, stateful_set(make))
    assert world.step() == ["+db-0"]
    assert world.step() == [], "db-0 is not ready"
    world.ready()
    assert world.step() == ["+db-1"]
    assert world.settle() == ["+db-2"]
    assert world.set["status"] == {
        "observedGeneration": 1,
        "replicas": 3,
        "availableReplicas": 3,
        "readyReplicas": 3,
        "currentReplicas": 3,
        "updatedReplicas": 3,
        "currentRevision": next(iter(world.revisions)),
        "updateRevision": next(iter(world.revisions)),
        "collisionCount": 0,
    }


def test_parallel_creates_and_deletes_all_pods_at_once(make):
    world = World(make, stateful_set(make, podManagementPolicy="Parallel"))
    assert world.step() == ["+db-0", "+db-1", "+db-2"]
    world.change(replicas=1)
    assert world.step() == ["-db-2", "-db-1"]


def test_parallel_creates_very_many_pods_in_several_plans(make):
    world = World(make, stateful_set(make, 600, podManagementPolicy="Parallel"))
    assert [len(world.step()) for _ in range(3)] == [500, 100, 0]


def test_name_labels_and_claims_of_a_pod(make):
    world = World(
        make,
        stateful_set(
            make, 1, volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}]
        ),
    )
    assert world.step() == ["+data-db-0", "+db-0"]
    pod = world.pods["db-0"]
    assert pod["metadata"]["labels"] == {
        "app": "db",
        "statefulset.kubernetes.io/pod-name": "db-0",
        "apps.kubernetes.io/pod-index": "0",
        "controller-revision-hash": next(iter(world.revisions)),
    }
    assert pod["metadata"]["generateName"] == "db-"
    assert set(next(iter(world.revisions.values()))["metadata"]["labels"]) == {"app", "controller.kubernetes.io/hash"}
    assert (pod["spec"]["hostname"], pod["spec"]["subdomain"]) == ("db-0", "db")
    assert pod["spec"]["volumes"] == [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}]
    assert world.claims["data-db-0"]["metadata"]["labels"] == {"app": "db"}


def test_scaling_down_deletes_the_last_pods_and_keeps_their_claims(make):
    world = World(make, stateful_set(make, volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": {}}]))
    world.settle()
    world.change(replicas=1)
    assert world.settle() == ["-db-2", "-db-1"]
    assert set(world.claims) == {"data-db-0", "data-db-1", "data-db-2"}
    world.change(replicas=2)
    assert world.settle() == ["+db-1"], "its claim is there already"


@pytest.mark.parametrize(
    "scaled, deleted, before, after",
    [
        ("Retain", "Retain", [], []),
        ("Retain", "Delete", ["StatefulSet"], ["StatefulSet"]),
        ("Delete", "Retain", [], ["Pod"]),
        ("Delete", "Delete", ["StatefulSet"], ["Pod"]),
    ],
)
def test_the_retention_policy_decides_who_owns_a_claim(make, scaled, deleted, before, after):
    world = with_claims(make, 1, scaled, deleted)
    world.settle()
    assert owners(world) == before
    world.change(replicas=0)
    assert world.settle() == ["-db-0"]
    assert owners(world) == after


def test_a_changed_retention_policy_applies_to_existing_claims(make):
    world = with_claims(make, 1, "Retain", "Delete")
    world.settle()
    world.change(persistentVolumeClaimRetentionPolicy={"whenScaled": "Retain", "whenDeleted": "Retain"})
    world.settle()
    assert owners(world) == []


def test_a_new_pod_does_not_use_a_claim_that_is_deleted_with_its_predecessor(make):
    world = with_claims(make, 1, "Delete", "Retain")
    world.settle()
    world.change(replicas=0)
    world.settle()
    world.change(replicas=1)
    assert world.step() == [], "the garbage collector has not deleted the claim"
    del world.claims["data-db-0"]
    assert world.step() == ["+data-db-0", "+db-0"]


def test_a_pending_pod_gets_its_claim_again(make):
    world = with_claims(make, 1, "Retain", "Retain")
    world.step()
    del world.claims["data-db-0"]
    assert world.step() == ["+data-db-0"]


def test_an_update_starts_with_the_last_pod(make):
    world = World(make, stateful_set(make))
    world.settle()
    world.image("i:2")
    assert world.settle() == ["-db-2", "+db-2", "-db-1", "+db-1", "-db-0", "+db-0"]
    assert set(world.images.values()) == {"i:2"}
    assert world.set["status"]["currentRevision"] == world.set["status"]["updateRevision"]


def test_an_update_waits_for_each_new_pod_to_be_ready(make):
    world = World(make, stateful_set(make))
    world.settle()
    world.image("i:2")
    assert world.step() == ["-db-2"]
    assert world.step() == ["+db-2"]
    assert world.step() == []
    assert world.set["status"]["updatedReplicas"] == 1 and world.set["status"]["currentReplicas"] == 2


def test_pods_below_the_partition_keep_the_old_template(make):
    world = World(make, stateful_set(make, updateStrategy={"type": "RollingUpdate", "rollingUpdate": {"partition": 2}}))
    world.settle()
    world.image("i:2")
    assert world.settle() == ["-db-2", "+db-2"]
    del world.pods["db-0"], world.pods["db-2"]
    world.settle()
    assert world.images == {"db-0": "i:1", "db-1": "i:1", "db-2": "i:2"}


def test_on_delete_replaces_only_pods_that_a_user_deletes(make):
    world = World(make, stateful_set(make, updateStrategy={"type": "OnDelete"}))
    world.settle()
    world.image("i:2")
    assert world.settle() == []
    del world.pods["db-1"]
    world.settle()
    assert world.images == {"db-0": "i:1", "db-1": "i:2", "db-2": "i:1"}
    del world.pods["db-0"], world.pods["db-2"]
    world.settle()
    assert world.set["status"]["currentRevision"] == world.set["status"]["updateRevision"]


def test_a_failed_pod_is_replaced_with_the_same_name(make):
    world = World(make, stateful_set(make))
    world.settle()
    world.pods["db-1"]["status"] = {"phase": "Failed"}
    assert world.step() == ["-db-1"]
    assert world.step() == ["+db-1"]


def test_the_first_ordinal_can_be_configured(make):
    world = World(make, stateful_set(make, 2, ordinals={"start": 5}))
    assert world.settle() == ["+db-5", "+db-6"]


@pytest.mark.parametrize("policy", ["OrderedReady", "Parallel"])
@settings(max_examples=choose(10, search=60))
@given(
    script=st.lists(
        st.one_of(st.integers(0, 5), st.sampled_from(["i:1", "i:2", "i:3", "ready", "step", "lose"])), max_size=25
    )
)
def test_any_sequence_of_events_leads_to_the_right_pods(make, policy, script):
    world = World(make, stateful_set(make, podManagementPolicy=policy))
    for action in script:
        match action:
            case int():
                world.change(replicas=action)
            case "ready":
                world.ready()
            case "step":
                world.step()
            case "lose":
                if world.pods:
                    del world.pods[sorted(world.pods)[0]]
            case _:
                world.image(action)
        if policy == "OrderedReady":
            world.step()
    world.settle()
    replicas = world.set["spec"]["replicas"]
    assert sorted(world.pods) == [f"db-{i}" for i in range(replicas)]
    assert set(world.images.values()) <= {world.set["spec"]["template"]["spec"]["containers"][0]["image"]}
    if replicas:
        assert world.set["status"]["currentRevision"] == world.set["status"]["updateRevision"]
