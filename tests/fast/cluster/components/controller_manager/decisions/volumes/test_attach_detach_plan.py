"""Which volumes the controller attaches to a node, and when it detaches them."""

from datetime import timedelta

import pytest

from k8sfromscratch.api.volume_fields import SHARED_PROVISIONER
from k8sfromscratch.components.controller_manager.decisions.volumes import attach_detach
from k8sfromscratch.components.controller_manager.decisions.volumes.attach_detach import (
    NodeVolumes,
    WantedVolume,
    attachment_of,
)
from k8sfromscratch.core.plan import Create, Delete, Emit, Patch
from k8sfromscratch.core.volumes.csi import MANAGED_ATTACHMENT

UNIQUE = "kubernetes.io/csi/d.example.com^v1"


class Scene:
    """A node with one volume. Tests change its parts and call `plan`."""

    def __init__(self, make):
        self.make = make
        self.pod = make.pod("web")
        spec = {"accessModes": ["ReadWriteOnce"], "csi": {"driver": "d.example.com", "volumeHandle": "v1"}}
        self.volume = {"metadata": make.meta("pv", None), "spec": spec}
        self.name = attachment_of(self.volume, "n1")
        self.node = {
            "metadata": make.meta("n1", None, annotations={MANAGED_ATTACHMENT: "true"}),
            "spec": {},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        }
        self.is_wanted = True
        self.unused_s = 0.0
        self.attachments = {}

    def attach(self, *, age_s=10.0, **status):
        spec = {"attacher": "d.example.com", "nodeName": "n1", "source": {"persistentVolumeName": "pv"}}
        metadata = self.make.meta(self.name, None, age_s=age_s)
        self.attachments = {self.name: {"metadata": metadata, "spec": spec, "status": status}}

    def report(self, *, attached=True, in_use=False):
        attached = {"volumesAttached": [{"name": UNIQUE, "devicePath": ""}]} if attached else {}
        self.node["status"] |= {**attached, "volumesInUse": [UNIQUE] if in_use else []}

    def plan(self, **wanted):
        volumes = {self.name: WantedVolume(self.volume, [self.pod], **wanted)} if self.is_wanted else {}
        since = {self.name: self.make.now - timedelta(seconds=self.unused_s)}
        state = NodeVolumes("n1", self.node, volumes, self.attachments, since)
        return attach_detach.plan(state, self.make.now)


@pytest.fixture
def scene(make):
    return Scene(make)


def read_events(plan):
    return [(step.reason, step.message) for step in plan.steps if isinstance(step, Emit)]


def test_a_volume_is_attached_and_then_reported(scene):
    (create,) = scene.plan().steps
    assert isinstance(create, Create)
    assert create.object["metadata"]["name"] == scene.name
    source = {"persistentVolumeName": "pv"}
    assert create.object["spec"] == {"attacher": "d.example.com", "nodeName": "n1", "source": source}

    scene.attach(attached=False)
    waiting = scene.plan()
    assert (waiting.steps, waiting.requeue_after_s) == ((), 110.0)

    scene.attach(attached=True)
    patch, event = scene.plan().steps
    assert patch.patch["status"] == {"volumesAttached": [{"name": UNIQUE, "devicePath": ""}]}
    assert event.message == 'AttachVolume.Attach succeeded for volume "pv" '
    scene.report()
    assert scene.plan().steps == ()


def test_failures_of_the_attacher_are_reported(scene):
    scene.attach(attached=False, attachError={"message": "rpc error: code = Internal desc = broken"})
    expected = 'AttachVolume.Attach failed for volume "pv" : rpc error: code = Internal desc = broken'
    assert read_events(scene.plan()) == [("FailedAttachVolume", expected)]
    scene.attach(attached=False, age_s=120)
    (event,) = read_events(scene.plan())
    assert "timed out waiting for external-attacher of d.example.com CSI driver" in event[1]


def test_an_exclusive_volume_is_attached_to_one_node(scene, make):
    other_pods = [make.pod("db", node="n2"), make.pod("secret", node="n2", namespace="other")]
    plan = scene.plan(other_attachments=[{}], other_pods=other_pods)
    text = "Volume is already used by pod(s) db and 1 pod(s) in different namespaces"
    assert read_events(plan) == [("FailedAttachVolume", f'Multi-Attach error for volume "pv" {text}')]
    assert len(plan.steps) == 1
    (event,) = read_events(scene.plan(other_attachments=[{}]))
    assert event[1].endswith("Volume is already exclusively attached to one node and can't be attached to another")
    scene.volume["spec"]["accessModes"] = ["ReadWriteMany"]
    assert isinstance(scene.plan(other_attachments=[{}]).steps[0], Create)


def test_a_volume_is_detached_after_the_node_has_released_it(scene):
    scene.is_wanted = False
    scene.attach(attached=True)
    scene.report(in_use=True)
    assert scene.plan().steps == ()
    scene.report()
    (patch,) = scene.plan().steps
    assert patch.patch["status"] == {"volumesAttached": None}
    del scene.node["status"]["volumesAttached"]
    (delete,) = scene.plan().steps
    assert (type(delete), delete.name) == (Delete, scene.name)


def test_a_pod_that_starts_in_the_meantime_keeps_the_volume(scene):
    """The kubelet has reported the volume after the controller removed it from the list."""
    scene.is_wanted = False
    scene.attach(attached=True)
    scene.report(attached=False, in_use=True)
    assert scene.plan().steps == ()
    scene.is_wanted = True
    assert isinstance(scene.plan().steps[0], Patch)


@pytest.mark.parametrize("is_deleted", [False, True])
def test_volumes_of_a_failed_node_are_detached_after_six_minutes(scene, is_deleted):
    scene.is_wanted = False
    scene.attach(attached=True)
    scene.report(attached=False, in_use=True)
    scene.node["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    if is_deleted:
        scene.node = None
    scene.unused_s = 300.0
    early = scene.plan()
    assert (early.steps, early.requeue_after_s) == ((), 60.0)
    scene.unused_s = 360.0
    assert isinstance(scene.plan().steps[0], Delete)


def test_volumes_of_a_node_that_is_out_of_service_are_detached_at_once(scene):
    scene.is_wanted = False
    scene.attach(attached=True)
    scene.report(in_use=True)
    scene.node["spec"]["taints"] = [{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]
    assert isinstance(scene.plan().steps[0], Patch)
    scene.report(attached=False, in_use=True)
    del scene.node["status"]["volumesAttached"]
    assert isinstance(scene.plan().steps[0], Delete)


def test_other_entries_and_other_nodes_are_not_changed(scene):
    scene.node["status"]["volumesAttached"] = [{"name": "kubernetes.io/other/x", "devicePath": "/dev/x"}]
    scene.attach(attached=True)
    entries = scene.plan().steps[0].patch["status"]["volumesAttached"]
    assert entries == [{"name": "kubernetes.io/other/x", "devicePath": "/dev/x"}, {"name": UNIQUE, "devicePath": ""}]
    scene.attachments = {}
    scene.node["metadata"]["annotations"] = {}
    assert not any(isinstance(step, Create) for step in scene.plan().steps)


@pytest.mark.parametrize(
    "phase, state, is_deleting, expected",
    [
        ("Running", "running", False, True),
        ("Running", "running", True, True),
        ("Running", "terminated", True, False),
        ("Pending", "waiting", False, True),
        ("Succeeded", "terminated", False, False),
    ],
)
def test_pods_need_their_volumes_until_their_containers_end(make, phase, state, is_deleting, expected):
    pod = make.pod("web", phase=phase)
    pod["status"]["containerStatuses"] = [{"name": "c", "state": {state: {}}}]
    if is_deleting:
        pod["metadata"]["deletionTimestamp"] = make.at(0)
    assert attach_detach.needs_volumes(pod) is expected


@pytest.fixture
def shared(scene):
    """A shared volume that a failed node has used, and that no pod has needed for a day."""
    scene.volume["metadata"]["annotations"] = {"pv.kubernetes.io/provisioned-by": SHARED_PROVISIONER}
    scene.volume["spec"] = {"accessModes": ["ReadWriteOnce"], "local": {"path": "/shared/pv"}}
    scene.name = attachment_of(scene.volume, "n1")
    scene.attach()
    scene.attachments[scene.name]["spec"]["attacher"] = SHARED_PROVISIONER
    scene.node["status"] = {"volumesInUse": [f"kubernetes.io/csi/{SHARED_PROVISIONER}^pv"]}
    scene.is_wanted, scene.unused_s = False, 86400
    return scene


def test_a_shared_volume_needs_no_attacher_and_only_one_for_a_single_node_is_attached(shared):
    shared.is_wanted = True
    (entry,) = shared.plan().steps[0].patch["status"]["volumesAttached"]
    assert [entry["name"]] == shared.node["status"]["volumesInUse"]
    assert attach_detach.must_attach(shared.volume, None)
    shared.volume["spec"]["accessModes"] = ["ReadWriteOnce", "ReadWriteMany"]
    assert not attach_detach.must_attach(shared.volume, None)


def test_no_time_and_no_deletion_of_its_node_detaches_a_shared_volume(shared):
    assert shared.plan().steps == ()
    shared.node["metadata"]["annotations"], shared.node["status"] = {}, {}  # its kubelet has registered it again
    assert shared.plan().steps == ()
    shared.node = None
    assert shared.plan().steps == ()


@pytest.mark.parametrize(
    "change", [{"status": {}}, {"spec": {"taints": [{"key": "node.kubernetes.io/out-of-service"}]}}]
)
def test_a_release_or_a_fence_detaches_a_shared_volume(shared, change):
    shared.node |= change
    assert [type(step) for step in shared.plan().steps] == [Delete]
