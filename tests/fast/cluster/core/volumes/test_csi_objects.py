"""Names, capabilities and API objects of CSI volumes. The expected names are those that upstream computes."""

import pytest

from k8sfromscratch.components.kubelet.decisions import csi_node
from k8sfromscratch.components.kubelet.decisions.csi_node import NODE_IDS, DriverOnNode, TopologyCollision
from k8sfromscratch.core.volumes import csi


def make_node(**metadata):
    return {"metadata": {"name": "n1", "uid": "u1", **metadata}}


def test_names():
    assert csi.unique_name("d.example.com", "v1") == "kubernetes.io/csi/d.example.com^v1"
    # sha256 of the handle, the driver and the node without separators
    assert csi.attachment_name("b", "a", "c") == "csi-ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
    assert csi.ephemeral_handle("ab", "c") == "csi-ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"


@pytest.mark.parametrize(
    "mode, old, new",
    [
        ("ReadWriteOnce", "SINGLE_NODE_WRITER", "SINGLE_NODE_MULTI_WRITER"),
        ("ReadWriteOncePod", "SINGLE_NODE_WRITER", "SINGLE_NODE_SINGLE_WRITER"),
        ("ReadOnlyMany", "MULTI_NODE_READER_ONLY", "MULTI_NODE_READER_ONLY"),
        ("ReadWriteMany", "MULTI_NODE_MULTI_WRITER", "MULTI_NODE_MULTI_WRITER"),
    ],
)
def test_access_modes(mode, old, new):
    for knows, expected in ((False, old), (True, new)):
        found = csi.build_capability([mode], is_block=True, knows_single_writers=knows)
        assert found == {"block": {}, "access_mode": {"mode": expected}}


@pytest.mark.parametrize(
    "modes, mode, problem",
    [
        (None, csi.PERSISTENT, ""),
        (None, csi.EPHEMERAL, 'volume mode "Ephemeral" not supported by driver d (no CSIDriver object)'),
        (
            ["Persistent"],
            csi.EPHEMERAL,
            'volume mode "Ephemeral" not supported by driver d (only supports ["Persistent"])',
        ),
        (["Ephemeral", "Persistent"], csi.EPHEMERAL, ""),
    ],
)
def test_lifecycle_modes(modes, mode, problem):
    csi_driver = None if modes is None else {"spec": {"volumeLifecycleModes": modes}}
    assert csi.explain_unsupported_mode("d", csi_driver, mode) == problem


def test_a_driver_is_added_to_its_node_once():
    driver = DriverOnNode("b.example.com", "i-1", 3, {"example.com/zone": "a"})
    annotations = {NODE_IDS: '{"a.example.com":"x"}'}
    patch = csi_node.build_node_patch(make_node(annotations=annotations), driver)
    expected = {NODE_IDS: '{"a.example.com":"x","b.example.com":"i-1"}'}
    assert patch == {"metadata": {"annotations": expected, "labels": {"example.com/zone": "a"}}}
    assert csi_node.build_node_patch(make_node(**patch["metadata"]), driver) is None
    removal = csi_node.build_node_removal_patch(make_node(annotations=expected), "b.example.com")
    assert removal == {"metadata": {"annotations": annotations}}
    assert csi_node.build_node_removal_patch(make_node(annotations=annotations), "a.example.com") == {
        "metadata": {"annotations": {NODE_IDS: None}}
    }


def test_a_driver_cannot_change_a_label_of_the_node():
    node = make_node(labels={"example.com/zone": "b"})
    with pytest.raises(TopologyCollision, match="topology value collision"):
        csi_node.build_node_patch(node, DriverOnNode("d", "i-1", topology={"example.com/zone": "a"}))


def test_entries_of_the_csi_node():
    empty = csi_node.build_csi_node(make_node())
    driver = DriverOnNode("d", "i-1", 2**40, {"z": "1", "a": "2"})
    added = csi_node.add_driver(empty, driver)
    entry = {"name": "d", "nodeID": "i-1", "topologyKeys": ["a", "z"], "allocatable": {"count": 2**31 - 1}}
    assert added["spec"]["drivers"] == [entry]
    assert csi_node.add_driver(added, driver) is None
    changed = csi_node.add_driver(added, DriverOnNode("d", "i-2"))
    assert changed["spec"]["drivers"] == [{"name": "d", "nodeID": "i-2", "topologyKeys": []}]
    assert csi_node.remove_driver(changed, "d")["spec"]["drivers"] == []
    assert csi_node.remove_driver(empty, "d") is None


@pytest.mark.parametrize(
    "policy, fs_type, modes, expected",
    [
        (None, "ext4", ["ReadWriteOnce"], True),
        ("ReadWriteOnceWithFSType", "ext4", ["ReadWriteOncePod"], True),
        ("ReadWriteOnceWithFSType", "", ["ReadWriteOnce"], False),
        ("ReadWriteOnceWithFSType", "ext4", ["ReadWriteMany"], False),
        ("File", "", ["ReadWriteMany"], True),
        ("None", "ext4", ["ReadWriteOnce"], False),
    ],
)
def test_policies_for_the_group_of_files(policy, fs_type, modes, expected):
    csi_driver = None if policy is None else {"spec": {"fsGroupPolicy": policy}}
    assert csi.must_set_group(csi_driver, fs_type=fs_type, access_modes=modes) is expected
