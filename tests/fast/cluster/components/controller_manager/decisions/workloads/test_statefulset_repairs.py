"""StatefulSets whose pods, claims or revisions are broken, changed by others, or made by an earlier release."""

from k8sfromscratch.core import objects
from tests.support.cluster.controller_manager.statefulset_plan import World, owners, stateful_set, with_claims


def settled(make, replicas, **spec):
    world = World(make, stateful_set(make, replicas, **spec))
    world.settle()
    return world


def test_the_label_with_the_name_of_a_pod_is_restored(make):
    world = settled(make, 1)
    labels = dict(world.pods["db-0"]["metadata"]["labels"])
    del world.pods["db-0"]["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"]
    assert (world.step(), world.pods["db-0"]["metadata"]["labels"]) == ([], labels)


def test_objects_of_an_earlier_release_are_kept(make):
    world = with_claims(make, 1, "Retain", "Delete")
    world.settle()
    ((name, revision),) = world.revisions.items()
    labels = revision["metadata"]["labels"]
    labels["controller-revision-hash"] = labels.pop("controller.kubernetes.io/hash")
    (reference,) = objects.owner_references(world.claims["data-db-0"])
    del reference["controller"], reference["blockOwnerDeletion"]
    assert (world.settle(), list(world.revisions), owners(world)) == ([], [name], ["StatefulSet"])


def test_the_retention_policy_ignores_a_claim_with_another_controller(make):
    world = with_claims(make, 1, "Retain", "Retain")
    world.settle()
    world.claims["data-db-0"]["metadata"]["ownerReferences"] = [make.owner(make.replica_set())]
    world.change(persistentVolumeClaimRetentionPolicy={"whenScaled": "Retain", "whenDeleted": "Delete"})
    world.settle()
    assert owners(world) == ["ReplicaSet"]


def test_a_pod_that_waits_for_the_deletion_of_its_claim_is_reported(make):
    world = with_claims(make, 1, "Retain", "Retain")
    world.settle()
    world.claims["data-db-0"]["metadata"]["deletionTimestamp"] = make.at(0)
    del world.pods["db-0"]
    assert world.step() == ["FailedCreate"]


def test_a_parallel_update_replaces_broken_pods_first_and_counts_all_unavailable_ones(make):
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"partition": 1, "maxUnavailable": 3}}
    world = settled(make, 5, podManagementPolicy="Parallel", updateStrategy=strategy)
    world.ready("db-0", "db-1", value=False)
    world.image("i:2")
    assert world.step() == ["-db-1", "-db-4"]


def test_without_parameters_an_update_still_starts_with_the_last_pod(make):
    world = settled(make, 3, updateStrategy={"type": "RollingUpdate"})
    world.image("i:2")
    del world.pods["db-0"]
    assert world.step() == ["+db-0"] and world.images["db-0"] == "i:1"
    assert world.settle() == ["-db-2", "+db-2", "-db-1", "+db-1", "-db-0", "+db-0"]


def test_a_set_that_is_being_deleted_only_reports_its_pods(make):
    world = settled(make, 2)
    world.set["metadata"]["deletionTimestamp"] = make.at(0)
    del world.pods["db-1"]
    assert (world.step(), world.set["status"]["replicas"]) == ([], 1)
