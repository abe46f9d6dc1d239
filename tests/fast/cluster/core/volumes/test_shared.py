"""Which claims get the class `shared`, and what its provisioner does."""

import pytest

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER, SHARED_PROVISIONER
from k8sfromscratch.components.backup.decisions.groups import group_volumes
from k8sfromscratch.components.controller_manager.decisions.volumes import claim_binder
from k8sfromscratch.core.volumes import provisioning, shared
from k8sfromscratch.core.volumes.provisioning import Action
from k8sfromscratch.volume_store.shared import is_shared

DEFAULT = {volume_fields.DEFAULT_CLASS[0]: "true"}
SHARED = {"metadata": {"name": "shared"}, "provisioner": SHARED_PROVISIONER}
LOCAL = {
    "metadata": {"name": "local-path", "annotations": DEFAULT},
    "provisioner": LOCAL_PROVISIONER,
    "volumeBindingMode": "WaitForFirstConsumer",
}
OTHER = {"metadata": {"name": "other", "annotations": DEFAULT}, "provisioner": "csi.example.com"}


def build_claim(mode, **spec):
    annotations = {volume_fields.PROVISIONERS[1]: SHARED_PROVISIONER}
    metadata = {"name": "files", "namespace": "shop", "uid": "1", "resourceVersion": "1", "annotations": annotations}
    return {
        "metadata": metadata,
        "spec": {"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}, **spec},
    }


@pytest.mark.parametrize(
    ("mode", "classes", "expected"),
    [
        ("ReadWriteMany", [LOCAL, SHARED], SHARED),
        ("ReadOnlyMany", [LOCAL, SHARED], SHARED),
        ("ReadWriteOnce", [LOCAL, SHARED], LOCAL),
        ("ReadWriteMany", [LOCAL], LOCAL),
        ("ReadWriteMany", [OTHER, SHARED], OTHER),
        ("ReadWriteMany", [SHARED], None),
        ("ReadWriteMany", [LOCAL, SHARED | {"provisioner": "csi.example.com"}], LOCAL),
    ],
)
def test_the_class_of_a_claim_that_names_none(mode, classes, expected):
    assert shared.find_default_class(build_claim(mode), classes) == expected


@pytest.mark.parametrize("name", ["shared", "local-path"])
def test_without_shared_storage_the_event_names_the_setting(name):
    around = claim_binder.Surroundings(classes={"local-path": LOCAL})
    event = claim_binder.plan(build_claim("ReadWriteMany", storageClassName=name), around, "").steps[-1]
    assert event.reason == "ProvisioningFailed" and "`shared_storage`" in event.message


def test_the_provisioner_needs_no_node_and_deletes_only_released_volumes():
    def decide(volume, claim):
        return provisioning.decide(volume, claim, SHARED, SHARED_PROVISIONER, ["master-1"])

    claim = build_claim("ReadWriteMany")
    volume = provisioning.build_volume(claim, SHARED, {"local": {"path": "/x"}}, None)
    assert is_shared(volume["metadata"]["name"]) and volume_fields.is_shared(volume)
    assert provisioning.explain_unsupported(claim, SHARED) == ""
    assert [decide(None, claim), decide(None, None), decide(volume, None)] == [Action.CREATE, *[Action.NOTHING] * 2]
    assert decide(volume | {"status": {"phase": "Released"}}, None) is Action.DELETE


@pytest.mark.parametrize(
    ("mode", "nodes", "expected"),
    [("ReadWriteOnce", [], "master"), ("ReadWriteOnce", ["a", "b"], "b"), ("ReadWriteMany", ["a", "b"], "b")],
)
def test_the_node_of_its_running_pod_copies_a_volume(mode, nodes, expected):
    volume = provisioning.build_volume(build_claim(mode), SHARED, {"local": {"path": "/x"}}, None)
    pods = [
        {
            "metadata": {"name": node, "namespace": "shop"},
            "spec": {"nodeName": node, "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "files"}}]},
            "status": {"phase": "Running" if node == "b" else "Pending"},
        }
        for node in nodes
    ]
    (group,) = group_volumes([volume], pods, "master")
    assert (group.node, group.pods) == (expected, pods[1:])
