"""Derives the events of a Node from the changes that its kubelet sees. Source: pkg/kubelet/nodestatus."""

from collections.abc import Iterator
from typing import Literal

from k8sfromscratch.api.conditions import conditions_by_type, conditions_of
from k8sfromscratch.api.objects import Object, spec_of, status_of

NodeEvent = tuple[Literal["Normal", "Warning"], str, str]
"""Type, reason and message."""


def list_node_events(known: Object | None, stored: Object, reported: Object) -> Iterator[NodeEvent]:
    """Yields the events for one report of the status.

    `stored` is the Node before this report, and `reported` after it. `known` is the Node after the last report, or None
    for the first report of this process, which announces all conditions, except that the node is not ready yet.
    """
    name = reported["metadata"]["name"]

    def announce(reason: str) -> NodeEvent:
        return "Normal", reason, f"Node {name} status is now: {reason}"

    boot_id, old_boot_id = (status_of(node).get("nodeInfo", {}).get("bootID") for node in (reported, stored))
    if old_boot_id and old_boot_id != boot_id:
        yield "Warning", "Rebooted", f"Node {name} has been rebooted, boot id: {boot_id}"
    old, new = (conditions_by_type(conditions_of(node)) for node in (stored, reported))
    for kind in ("MemoryPressure", "DiskPressure", "PIDPressure", "Ready"):
        is_first = known is None and (kind != "Ready" or new[kind]["status"] == "True")
        if is_first or old.get(kind, {}).get("status") != new[kind]["status"]:
            yield announce(new[kind]["reason"].replace("Kubelet", "Node", 1))
    is_cordoned, was_cordoned = (bool(spec_of(node).get("unschedulable")) for node in (reported, known or {}))
    if is_cordoned != was_cordoned:
        yield announce("NodeNotSchedulable" if is_cordoned else "NodeSchedulable")
