"""Counts the peers that report a node as silent, and selects the pods that are replaced as soon as they agree.

An agreement proves no death: the machine may only be cut off. So it moves only pods that are safe to run twice.
"""

from datetime import datetime, timedelta

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, key_of, spec_of
from k8sfromscratch.components.controller_manager.decisions.nodes import taints
from k8sfromscratch.core.node_failures import read_suspects
from k8sfromscratch.core.pods.tolerations import find_tolerations

LATE_RENEWAL = timedelta(seconds=5)
"""A renewal that a machine has sent before its death can arrive after the first report."""
_NO_EXECUTE = {"key": taints.UNREACHABLE, "effect": "NoExecute"}
_NO_SCHEDULE = {"key": taints.UNREACHABLE, "effect": "NoSchedule"}
_POD_VOLUMES = frozenset({"name", "emptyDir", "ephemeral", "configMap", "secret", "downwardAPI", "projected", "image"})
"""The fields of the volumes that end with their pod."""


class Reports:
    """The reports in the nodes' annotations. One ends when its suspect renews its lease afterwards, because a firewall may
    drop only the pings, and a witness may have stopped.
    """

    def __init__(self) -> None:
        self._seen_at: dict[str, dict[str, datetime]] = {}
        """By suspect and witness."""

    def replace(self, old: Object | None, new: Object | None, now: datetime) -> None:
        """Counts a new, changed or deleted node."""
        witness = key_of(new or old or {})
        before = read_suspects(old or {})
        after = read_suspects(new or {})
        for suspect in before - after:
            self._seen_at.get(suspect, {}).pop(witness, None)
            if not self._seen_at.get(suspect):
                self._seen_at.pop(suspect, None)
        for suspect in after - before - {witness}:
            self._seen_at.setdefault(suspect, {})[witness] = now

    def record_renewal(self, suspect: str, now: datetime) -> None:
        if reports := self._seen_at.get(suspect):
            self._seen_at[suspect] = {witness: at for witness, at in reports.items() if at + LATE_RENEWAL > now}

    def list_witnesses(self, suspect: str) -> list[str]:
        return sorted(self._seen_at.get(suspect, ()))


def is_replaceable(pod: Object, replica_set: Object | None, deployment: Object | None) -> bool:
    """Receives the pod's controller and the controller of that, if they are of these kinds."""
    if replica_set is None or deployment is None:
        return False
    template = spec_of(spec_of(replica_set).get("template") or {})
    is_safe_to_run_twice = (spec_of(deployment).get("strategy") or {}).get("type") != "Recreate" and all(
        volume.keys() <= _POD_VOLUMES for volume in spec_of(pod).get("volumes") or ()
    )
    return is_safe_to_run_twice and not _has_own_toleration(pod, template) and not _would_return(pod, template)


def _has_own_toleration(pod: Object, template: Object) -> bool:
    """Admission adds a toleration with a time limit to each pod, so only the template shows the user's."""
    added = find_tolerations(spec_of(pod).get("tolerations") or (), _NO_EXECUTE)
    is_unlimited = any("tolerationSeconds" not in toleration for toleration in added)
    return is_unlimited or bool(find_tolerations(template.get("tolerations") or (), _NO_EXECUTE))


def _would_return(pod: Object, template: Object) -> bool:
    """Returns whether the replacement can get the same node. Its eviction would start an endless loop."""
    is_scheduled = is_condition_true(pod, "PodScheduled") and not template.get("nodeName")
    return not is_scheduled or bool(find_tolerations(spec_of(pod).get("tolerations") or (), _NO_SCHEDULE))
