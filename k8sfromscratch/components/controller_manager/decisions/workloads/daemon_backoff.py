"""Delays the deletion of failed daemon pods, so that a pod that a kubelet always rejects is not replaced in a fast loop.

The first failed pod of a node is deleted at once. The time between two deletions then doubles from 1 s up to 15 minutes.
A change of the DaemonSet's spec starts again. The controller keeps the delays in memory between its plans.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta

from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.times import seconds_until
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.workloads.daemon_nodes import node_name_of
from k8sfromscratch.core import objects
from k8sfromscratch.core.backoff import backoff_s

FIRST_S = 1.0
MAX_S = 900.0
FORGOTTEN_AFTER_S = 2 * MAX_S


@record
class Failure:
    """The last failure of a DaemonSet on a node."""

    version: tuple[str, int]
    """Uid and generation of the DaemonSet."""
    pod_uids: frozenset[str]
    delete_at: datetime
    next_delay_s: float


def update_failures(
    known: Mapping[str, Failure], daemon_set: Object, pods: Sequence[Object], now: datetime
) -> dict[str, Failure]:
    """Returns the failures by node name, including those of the DaemonSet's `pods` that have failed since the last call."""
    version = objects.uid(daemon_set), daemon_set["metadata"].get("generation", 0)
    failures = {
        node: failure
        for node, failure in known.items()
        if failure.version == version and seconds_until(now, failure.delete_at) <= FORGOTTEN_AFTER_S
    }
    failed: dict[str, set[str]] = {}
    for pod in pods:
        if status_of(pod).get("phase") == "Failed" and not is_deleting(pod):
            failed.setdefault(node_name_of(pod), set()).add(objects.uid(pod))
    for node, uids in failed.items():
        last = failures.get(node)
        if last is None:
            failures[node] = Failure(version, frozenset(uids), now, FIRST_S)
        elif uids.isdisjoint(last.pod_uids):
            delete_at = max(last.delete_at + timedelta(seconds=last.next_delay_s), now)
            failures[node] = Failure(version, frozenset(uids), delete_at, backoff_s(last.next_delay_s, MAX_S))
    return failures
