"""Scheduling of pods with volume claims: messages, node affinity, choice of volumes, zones and limits."""

from dataclasses import replace

import hypothesis.strategies as st
import pytest
from hypothesis import given, settings

from k8sfromscratch.components.scheduler.decisions import storage_scores
from k8sfromscratch.components.scheduler.decisions.algorithm import Placed, schedule
from k8sfromscratch.components.scheduler.decisions.preemption import preempt
from k8sfromscratch.components.scheduler.decisions.volume_filters import reserve_volumes
from k8sfromscratch.core.scheduling.profile import Profile
from tests.support.cluster.scheduler.objects import Objects
from tests.support.effort import choose

NODES = ("a", "b", "c")


def on_nodes(*names):
    expression = {"key": "kubernetes.io/hostname", "operator": "In", "values": list(names)}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}}


class World:
    def __init__(self, objects, *nodes):
        self.objects = objects
        self.cluster = objects.cluster(*(nodes or [objects.node(name) for name in NODES]))
        self.storage = self.cluster.storage

    def claim(self, name, size="1Gi", *, volume="", storage_class="late", node="", mode="ReadWriteOnce", **status):
        annotations = {"pv.kubernetes.io/bind-completed": "yes"} if volume else {}
        if node:
            annotations["volume.kubernetes.io/selected-node"] = node
        spec = {
            "accessModes": [mode],
            "resources": {"requests": {"storage": size}},
            "storageClassName": storage_class,
            "volumeName": volume,
        }
        metadata = {"name": name, "namespace": "default", "uid": name, "annotations": annotations}
        self.storage.put(self.storage.claims, f"default/{name}", {"metadata": metadata, "spec": spec, "status": status})

    def volume(self, name, *nodes, size="1Gi", labels=None, **spec):
        body = {"capacity": {"storage": size}, "accessModes": ["ReadWriteOnce"], "storageClassName": "late", **spec}
        if nodes:
            body["nodeAffinity"] = on_nodes(*nodes)
        volume = {"kind": "PersistentVolume", "metadata": {"name": name, "labels": labels or {}}, "spec": body}
        self.storage.put(self.storage.volumes, name, volume)

    def storage_class(self, name="late", mode="WaitForFirstConsumer", provisioner="example.com/disks", **more):
        body = {"metadata": {"name": name}, "provisioner": provisioner, "volumeBindingMode": mode, **more}
        self.storage.put(self.storage.classes, name, body)

    def pod(self, *claims, name="p", **spec):
        volumes = [{"name": claim, "persistentVolumeClaim": {"claimName": claim}} for claim in claims]
        return self.objects.pod(name, volumes=volumes, **spec)

    def schedule(self, pod):
        """Returns the node's name, or the message."""
        result = schedule(pod, self.cluster, tie=lambda n: 0)
        return result.node if isinstance(result, Placed) else result.message()


@pytest.fixture
def world(objects: Objects):
    return World(objects)


@pytest.mark.parametrize(
    "claim, problem",
    [
        (None, 'persistentvolumeclaim "data" not found'),
        ({"storage_class": "early"}, "pod has unbound immediate PersistentVolumeClaims"),
        ({"storage_class": ""}, "pod has unbound immediate PersistentVolumeClaims"),
        ({"volume": "v", "phase": "Lost"}, 'persistentvolumeclaim "data" bound to non-existent persistentvolume "v"'),
    ],
)
def test_a_problem_of_a_claim_is_reported_once_for_all_nodes(world, claim, problem):
    world.storage_class("early", "Immediate")
    if claim is not None:
        world.claim("data", **claim)
    assert world.schedule(world.pod("data")) == f"0/3 nodes are available: {problem}."


def test_the_claim_of_an_ephemeral_volume_must_belong_to_the_pod(world):
    world.storage_class()
    pod = world.objects.pod("p", volumes=[{"name": "tmp", "ephemeral": {}}])
    assert "waiting for ephemeral volume controller to create" in world.schedule(pod)
    world.claim("p-tmp")
    assert "(pod is not owner)" in world.schedule(pod)
    world.storage.claims["default/p-tmp"]["metadata"]["ownerReferences"] = [{"controller": True, "uid": "p"}]
    assert world.schedule(pod) in NODES


def test_a_pod_follows_its_bound_volume(world):
    world.volume("v", "b")
    world.claim("data", volume="v")
    assert world.schedule(world.pod("data")) == "b"
    world.cluster.set_node(world.objects.node("b", unschedulable=True))
    assert world.schedule(world.pod("data")) == (
        "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) didn't match PersistentVolume's node affinity."
    )


def test_a_missing_volume_is_reported(world):
    world.claim("data", volume="v")
    assert "3 node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)" in world.schedule(
        world.pod("data")
    )


def test_a_claim_gets_a_free_volume_of_the_node_or_a_new_one(world):
    world.storage_class()
    world.claim("data")
    world.volume("v", "b")
    reservation = reserve_volumes(world.pod("data"), world.cluster, "a")
    assert reservation.new_volumes and not reservation.volumes
    world.storage.release(reservation)
    ((volume, claim),) = reserve_volumes(world.pod("data"), world.cluster, "b").volumes
    assert (volume["metadata"]["name"], claim["metadata"]["name"]) == ("v", "data")


def test_without_a_provisioner_only_nodes_with_volumes_are_possible(world):
    world.storage_class(provisioner="kubernetes.io/no-provisioner")
    world.claim("data")
    world.volume("v", "c")
    assert world.schedule(world.pod("data")) == "c"
    world.claim("big", "2Gi")
    assert "3 node(s) didn't find available persistent volumes to bind" in world.schedule(world.pod("big"))


def test_a_reserved_volume_is_not_given_to_another_pod(world):
    world.storage_class(provisioner="kubernetes.io/no-provisioner")
    for name in ("x", "y"):
        world.claim(name)
    world.volume("v", "a")
    reservation = reserve_volumes(world.pod("x"), world.cluster, "a")
    assert "didn't find available" in world.schedule(world.pod("y"))
    assert world.schedule(world.pod("x", name="second")) == "a", "pods can share a claim"
    world.storage.release(reservation)
    assert world.schedule(world.pod("y")) == "a"


def test_a_claim_with_a_selected_node_stays_there(world):
    world.storage_class()
    world.claim("data", node="b")
    assert world.schedule(world.pod("data")) == "b"
    world.claim("other")
    reserve_volumes(world.pod("other"), world.cluster, "c")
    assert world.schedule(world.pod("other", name="second")) == "c"
    world.cluster.remove_node("b")
    assert world.schedule(world.pod("data")) in ("a", "c"), "a removed node cannot get the volume"


def test_allowed_topologies_limit_new_volumes(world):
    expression = {"key": "kubernetes.io/hostname", "values": ["c"]}
    world.storage_class(allowedTopologies=[{"matchLabelExpressions": [expression]}])
    world.claim("data")
    assert world.schedule(world.pod("data")) == "c"


def test_a_driver_reports_where_it_has_storage(world):
    world.storage_class()
    world.claim("data", "10Gi")
    driver = {"metadata": {"name": "example.com/disks"}, "spec": {"storageCapacity": True}}
    world.storage.put(world.storage.csi_drivers, "example.com/disks", driver)
    for node, amount in (("a", "5Gi"), ("b", "20Gi")):
        topology = {"matchLabels": {"kubernetes.io/hostname": node}}
        capacity = {"storageClassName": "late", "capacity": amount, "nodeTopology": topology}
        world.storage.put(world.storage.capacities, node, capacity)
    assert world.schedule(world.pod("data")) == "b"
    world.claim("data", "30Gi")
    assert "3 node(s) did not have enough free storage" in world.schedule(world.pod("data"))


def test_new_volumes_are_created_on_the_node_with_the_most_free_storage(world):
    world.storage_class()
    world.storage_class("other")
    driver = {"metadata": {"name": "example.com/disks"}, "spec": {"storageCapacity": True}}
    world.storage.put(world.storage.csi_drivers, "example.com/disks", driver)
    for node, late, other in (("a", "10Gi", "50Gi"), ("b", "100Gi", "20Gi"), ("c", "50Gi", "50Gi")):
        for storage_class, amount in (("late", late), ("other", other)):
            topology = {"matchLabels": {"kubernetes.io/hostname": node}}
            capacity = {"storageClassName": storage_class, "capacity": amount, "nodeTopology": topology}
            world.storage.put(world.storage.capacities, f"{node}-{storage_class}", capacity)
    world.claim("data", "10Gi")
    world.claim("more", "10Gi", storage_class="other")
    both = world.pod("data", "more", name="both")
    assert list(storage_scores.score(world.pod("data"), world.cluster)) == [0, 90, 80]
    assert world.schedule(world.pod("data")) == "b"
    assert list(storage_scores.score(both, world.cluster)) == [40, 70, 80]
    world.volume("v", "a", size="40Gi")
    assert list(storage_scores.score(both, world.cluster)) == [75, 70, 80]
    full_first = Profile(storage_scores=tuple(range(101)))
    assert list(storage_scores.score(replace(both, profile=full_first), world.cluster)) == [25, 30, 20]


def test_a_claim_for_a_single_pod(world):
    world.volume("v")
    world.claim("data", volume="v", mode="ReadWriteOncePod")
    world.cluster.add_pod(world.pod("data", name="first"), "a")
    pod = world.pod("data", priority=1)
    assert world.schedule(pod) == (
        "0/3 nodes are available: 3 node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access"
        " mode already in-use by another pod."
    )
    eviction = preempt(pod, world.cluster, schedule(pod, world.cluster, tie=lambda n: 0), tie=lambda n: 0)
    assert [victim.name for victim in eviction.victims] == ["first"]
    world.cluster.remove_pod("default/first")
    assert world.schedule(pod) in NODES


def test_a_volume_is_only_used_in_its_zone(objects: Objects) -> None:
    world = World(objects, objects.node("a", zone="z1"), objects.node("b", zone="z2"))
    world.volume("v", labels={"failure-domain.beta.kubernetes.io/zone": "z2__z3"})
    world.claim("data", volume="v")
    assert world.schedule(world.pod("data")) == "b"
    world.volume("v", labels={"topology.kubernetes.io/zone": "z4"})
    assert "2 node(s) had no available volume zone" in world.schedule(world.pod("data"))
    world.cluster.set_node(objects.node("plain"))
    assert world.schedule(world.pod("data")) == "plain", "the cluster has no zones there"


def test_a_node_attaches_a_limited_number_of_volumes(world):
    for number in range(4):
        world.volume(f"v{number}", csi={"driver": "d", "volumeHandle": str(number)})
        world.claim(f"c{number}", volume=f"v{number}")
    for node, count in (("a", 1), ("b", 2), ("c", 0)):
        entry = {"name": "d", "nodeID": node, "allocatable": {"count": count}}
        world.storage.put(world.storage.csi_nodes, node, {"spec": {"drivers": [entry]}})
    world.cluster.add_pod(world.pod("c0", name="x"), "a")
    world.cluster.add_pod(world.pod("c1", name="y"), "b")
    assert world.schedule(world.pod("c2")) == "b"
    assert world.schedule(world.pod("c0")) == "a", "the volume is attached already"
    assert "3 node(s) exceed max volume count" in world.schedule(world.pod("c2", "c3"))

    for number in (1, 3):
        source, reference = {"persistentVolumeName": f"v{number}"}, {"namespace": "default", "name": f"c{number}"}
        world.volume(f"v{number}", csi={"driver": "d", "volumeHandle": str(number)}, claimRef=reference)
        attachment = {"spec": {"attacher": "d", "nodeName": "b", "source": source}}
        world.storage.put(world.storage.attachments, str(number), attachment)
    assert world.schedule(world.pod("c3")) == "b", "the volume is attached already"
    reason = "a volume counts until it is detached"
    assert "3 node(s) exceed max volume count" in world.schedule(world.pod("c2")), reason


def test_a_driver_can_keep_pods_from_nodes_without_it(world):
    world.volume("v", csi={"driver": "d", "volumeHandle": "1"})
    world.claim("data", volume="v")
    world.storage.put(world.storage.csi_nodes, "b", {"spec": {"drivers": [{"name": "other", "nodeID": "b"}]}})
    assert world.schedule(world.pod("data")) in NODES, "by default, the pod waits on its node for the driver"
    driver = {"metadata": {"name": "d"}, "spec": {"preventPodSchedulingIfMissing": True}}
    world.storage.put(world.storage.csi_drivers, "d", driver)
    reason = "0/3 nodes are available: 3 d CSI driver is not installed on the node."
    assert world.schedule(world.pod("data")) == reason
    world.storage.put(world.storage.csi_nodes, "c", {"spec": {"drivers": [{"name": "d", "nodeID": "c"}]}})
    assert world.schedule(world.pod("data")) == "c"


volumes = st.lists(st.tuples(st.integers(1, 4), st.sets(st.sampled_from(NODES), min_size=1)), max_size=5)


@settings(max_examples=choose(25, search=200))
@given(volumes, st.lists(st.integers(1, 4), min_size=1, max_size=3))
def test_every_node_gets_the_volumes_that_a_search_on_this_node_finds(objects: Objects, offered, wanted):
    """Compares the search on all nodes at once with a simple search on each node."""
    world = World(objects)
    world.storage_class()
    for number, (size, nodes) in enumerate(offered):
        world.volume(f"v{number}", *nodes, size=f"{size}Gi")
    for number, size in enumerate(wanted):
        world.claim(f"c{number}", f"{size}Gi")
    pod = world.pod(*(f"c{number}" for number in range(len(wanted))))
    for node in NODES:
        free = sorted((size, f"v{number}") for number, (size, nodes) in enumerate(offered) if node in nodes)
        expected = {}
        for size, claim in sorted((size, f"c{number}") for number, size in enumerate(wanted)):
            found = next((volume for volume in free if volume[0] >= size), None)
            if found is not None:
                free.remove(found)
                expected[claim] = found[1]
        reservation = reserve_volumes(pod, world.cluster, node)
        chosen = {claim["metadata"]["name"]: volume["metadata"]["name"] for volume, claim in reservation.volumes}
        world.storage.release(reservation)
        assert chosen == expected
