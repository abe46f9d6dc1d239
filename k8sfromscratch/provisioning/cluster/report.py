"""Collects what a run changes or would change, and its messages. A dry run and a real one therefore count alike."""

from collections import defaultdict
from collections.abc import Mapping

from k8sfromscratch.provisioning import decrypted, notices
from k8sfromscratch.provisioning.plan import AFTER_CONFIRMATION, CLUSTER, THIS_HOST, Change, Plan


class Report:
    def __init__(self) -> None:
        self.changes: dict[str | None, list[Change]] = defaultdict(list)
        """By the name of the machine for which the run has found them. None stands for the whole cluster."""
        self.problems: dict[str, str] = {}
        """Why the deployment would fail, by the machine's name."""
        self.notes: list[str] = []
        self.removals: list[str] = []

    def notify(self, text: str) -> None:
        """Shows advice or a result."""
        self.notes.append(decrypted.hide(text))
        notices.notify(text)

    def report_removal(self, subject: str) -> None:
        """Reports something that has left the cluster file, but remains without `prune`: `machine worker-2`."""
        if subject not in self.removals:
            self.removals.append(subject)
            notices.report_removal(subject)

    def build_plan(self, new_machines: Mapping[str, Change], *, is_new_cluster: bool) -> Plan:
        """A dry run cannot read a machine that the lab has yet to start, so such a machine counts as one change."""
        hidden = {*new_machines, *([None] if is_new_cluster else [])}
        changes = [change for source, found in self.changes.items() if source not in hidden for change in found]
        removals = (Change(CLUSTER, "delete", subject, AFTER_CONFIRMATION) for subject in self.removals)
        distinct = dict.fromkeys((*new_machines.values(), *changes, *removals))
        return Plan(
            tuple(sorted(distinct, key=lambda change: (change.machine != THIS_HOST, change.machine))),
            tuple(f"{name}: {problem}" for name, problem in sorted(self.problems.items())),
            tuple(dict.fromkeys(self.notes)),
        )
