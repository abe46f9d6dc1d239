"""The API objects that describe the CSI drivers of a node.

    Node.metadata.annotations   `csi.volume.kubernetes.io/nodeid`: the node's id in each driver, as JSON
    Node.metadata.labels        the topology segments of all drivers, such as `topology.example.com/zone: a`
    CSINode.spec.drivers        the node's id, the keys of the topology segments, and the maximum number of volumes

Schedulers, provisioners and attachers read these objects. The kubelet writes them.
"""

import json
from collections.abc import Mapping
from dataclasses import field
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of, labels_of, spec_of
from k8sfromscratch.common.records import record

NODE_IDS = "csi.volume.kubernetes.io/nodeid"
COUNT_MAX = 2**31 - 1


class TopologyCollision(ValueError):
    """A driver reports another value for a label that the node has."""


@record
class DriverOnNode:
    """What a driver reports about its node. `volumes_max` is 0 if the driver has no limit."""

    name: str
    node_id: str
    volumes_max: int = 0
    topology: Mapping[str, str] = field(default_factory=dict)


def build_node_patch(node: Object, driver: DriverOnNode) -> Object | None:
    """Returns the patch that adds a driver to the Node, or None if the node has it. Raises TopologyCollision."""
    labels = labels_of(node)
    for key, value in driver.topology.items():
        if key in labels and labels[key] != value:
            raise TopologyCollision(
                f'detected topology value collision: driver reported "{key}":"{value}" but existing label is'
                f' "{key}":"{labels[key]}"'
            )
    ids = _read_node_ids(node)
    metadata: dict[str, Any] = {}
    if ids.get(driver.name) != driver.node_id:
        metadata["annotations"] = {NODE_IDS: _format_node_ids({**ids, driver.name: driver.node_id})}
    if missing := {key: value for key, value in driver.topology.items() if key not in labels}:
        metadata["labels"] = missing
    return {"metadata": metadata} if metadata else None


def build_node_removal_patch(node: Object, driver: str) -> Object | None:
    """Returns the patch that removes a driver from the Node, or None. Labels stay, since volumes can refer to them."""
    ids = _read_node_ids(node)
    if driver not in ids:
        return None
    del ids[driver]
    return {"metadata": {"annotations": {NODE_IDS: _format_node_ids(ids) if ids else None}}}


def _read_node_ids(node: Object) -> dict[str, str]:
    """Returns the ids in the annotation. Ignores an annotation that somebody has damaged; it is then replaced."""
    text = annotations_of(node).get(NODE_IDS) or "{}"
    try:
        ids = json.loads(text)
    except ValueError:
        return {}
    return {str(name): str(value) for name, value in ids.items()} if isinstance(ids, dict) else {}


def _format_node_ids(ids: Mapping[str, str]) -> str:
    return json.dumps(ids, sort_keys=True, separators=(",", ":"))


def build_csi_node(node: Object) -> Object:
    """Builds the CSINode of a node without drivers. It is deleted with the node."""
    metadata = node["metadata"]
    owner = {"apiVersion": "v1", "kind": "Node", "name": metadata["name"], "uid": metadata["uid"]}
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {"name": metadata["name"], "ownerReferences": [owner]},
        "spec": {"drivers": []},
    }


def add_driver(csi_node: Object, driver: DriverOnNode) -> Object | None:
    """Returns a copy of the CSINode with the driver, or None if it has the same entry."""
    entry: dict[str, Any] = {"name": driver.name, "nodeID": driver.node_id, "topologyKeys": sorted(driver.topology)}
    if driver.volumes_max > 0:
        entry["allocatable"] = {"count": min(driver.volumes_max, COUNT_MAX)}
    present = next((found for found in _drivers(csi_node) if found["name"] == driver.name), {})
    if {**present, "topologyKeys": present.get("topologyKeys") or []} == entry:
        return None
    return _with_drivers(csi_node, [*_others(csi_node, driver.name), entry])


def remove_driver(csi_node: Object, name: str) -> Object | None:
    """Returns a copy of the CSINode without the driver, or None if it does not contain the driver."""
    others = _others(csi_node, name)
    return None if len(others) == len(_drivers(csi_node)) else _with_drivers(csi_node, others)


def _drivers(csi_node: Object) -> list[Object]:
    return list(spec_of(csi_node).get("drivers") or ())


def _others(csi_node: Object, name: str) -> list[Object]:
    return [driver for driver in _drivers(csi_node) if driver["name"] != name]


def _with_drivers(csi_node: Object, drivers: list[Object]) -> Object:
    return {**csi_node, "spec": {**csi_node["spec"], "drivers": drivers}}
