"""Requests to CSI drivers for new volumes, and the persistent volumes that describe their answers."""

from typing import Any

import pytest

from k8sfromscratch.components.csi_sidecar.decisions import csi_provisioning as provisioning
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import CreatedVolume, ParameterError, Topology

PREFIX = "csi.storage.k8s.io/"


def make_claim(**spec: Any) -> dict[str, Any]:
    metadata = {"name": "data", "namespace": "shop", "uid": "u1", "resourceVersion": "7", "annotations": {"team": "a"}}
    requests = {"requests": {"storage": "1Gi"}}
    return {"metadata": metadata, "spec": {"accessModes": ["ReadWriteOnce"], "resources": requests, **spec}}


def make_class(parameters: dict[str, str] | None = None, **more: Any) -> dict[str, Any]:
    return {"metadata": {"name": "fast"}, "provisioner": "d.example.com", "parameters": parameters or {}, **more}


def test_parameters_of_kubernetes_do_not_reach_the_driver() -> None:
    storage_class = make_class(
        {"type": "ssd", "fsType": "xfs", f"{PREFIX}provisioner-secret-name": "s"}, mountOptions=["noatime"]
    )
    request = provisioning.build_request(
        make_claim(), storage_class, source=None, topology=None, secrets={}, knows_single_writers=False
    )
    pod_facts = {f"{PREFIX}pvc/name": "data", f"{PREFIX}pvc/namespace": "shop", f"{PREFIX}pv/name": "pvc-u1"}
    assert request["parameters"] == {"type": "ssd", **pod_facts}
    (capability,) = request["volume_capabilities"]
    assert (capability["mount"]["fs_type"], capability["mount"]["mount_flags"]) == ("xfs", ["noatime"])
    assert (request["name"], request["capacity_range"]) == ("pvc-u1", {"required_bytes": 2**30})


def test_names_of_secrets_are_templates() -> None:
    names = {
        f"{PREFIX}node-stage-secret-name": "${pvc.name}-${pvc.annotations['team']}",
        f"{PREFIX}node-stage-secret-namespace": "${pvc.namespace}",
    }
    assert provisioning.find_secret("node-stage", make_claim(), make_class(names)) == {
        "name": "data-a",
        "namespace": "shop",
    }
    assert provisioning.find_secret("provisioner", make_claim(), make_class(names)) is None
    with pytest.raises(ParameterError, match="must be specified together"):
        provisioning.find_secret("provisioner", make_claim(), make_class({f"{PREFIX}secret-name": "x"}))
    unknown = {f"{PREFIX}secret-name": "${pod.name}", f"{PREFIX}secret-namespace": "x"}
    with pytest.raises(ParameterError, match="invalid tokens"):
        provisioning.find_secret("provisioner", make_claim(), make_class(unknown))


def test_the_volume_describes_the_answer() -> None:
    secret = {f"{PREFIX}secret-name": "s", f"{PREFIX}secret-namespace": "system"}
    created = CreatedVolume("v-1", 3 * 2**29, {"size": "large"}, [{"zone": "a"}, {"zone": "b"}])
    volume = provisioning.build_volume(make_claim(), make_class(secret, reclaimPolicy="Retain"), created, "me")
    spec, reference = volume["spec"], {"name": "s", "namespace": "system"}
    assert spec["capacity"] == {"storage": "1536Mi"}
    assert spec["persistentVolumeReclaimPolicy"] == "Retain"
    assert spec["csi"]["volumeHandle"] == "v-1"
    assert spec["csi"]["volumeAttributes"]["size"] == "large"
    assert spec["csi"]["nodePublishSecretRef"] == spec["csi"]["controllerExpandSecretRef"] == reference
    terms = spec["nodeAffinity"]["required"]["nodeSelectorTerms"]
    assert [term["matchExpressions"][0]["values"] for term in terms] == [["a"], ["b"]]
    assert provisioning.find_deletion_secret(volume) == reference


def test_the_selected_node_is_preferred() -> None:
    zones = {"n1": "a", "n2": "b", "n3": "b", "n4": "c"}
    nodes = {name: {"metadata": {"name": name, "labels": {"zone": zone}}} for name, zone in zones.items()}
    entry = {"name": "d.example.com", "nodeID": "x", "topologyKeys": ["zone"]}
    csi_nodes = [{"metadata": {"name": name}, "spec": {"drivers": [entry] if name != "n4" else []}} for name in zones]
    a, b = {"zone": "a"}, {"zone": "b"}

    def choose(selected: str, storage_class: dict[str, Any], **options: Any) -> Topology | None:
        return provisioning.choose_topology("d.example.com", selected, nodes, csi_nodes, storage_class, **options)

    assert choose("", make_class()) == Topology([a, b], [a, b])
    assert choose("n3", make_class()) == Topology([a, b], [b, a])
    assert choose("n3", make_class(), is_strict=True) == Topology((b,), (b,))
    allowed = [{"matchLabelExpressions": [{"key": "zone", "values": ["a", "z"]}]}]
    assert choose("", make_class(allowedTopologies=allowed)) == Topology([a], [a])
    with pytest.raises(ParameterError, match="no topology key found for node n4"):
        choose("n4", make_class())


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        (None, True),
        ({"kind": "PersistentVolumeClaim", "name": "x"}, True),
        ({"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "x"}, True),
        ({"apiGroup": "example.com", "kind": "Backup", "name": "x"}, False),
        ({"kind": "PersistentVolumeClaim", "name": "x", "namespace": "other"}, False),
    ],
)
def test_populators_fill_volumes_from_other_sources(source: dict[str, str] | None, expected: bool) -> None:
    claim = make_claim(**({"dataSourceRef": source} if source else {}))
    assert provisioning.is_source_supported(claim) is expected
