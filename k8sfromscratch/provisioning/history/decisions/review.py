"""Decides whether a saved plan still describes what a deployment would do.

A plan that has read the machines must be the same again. A job without the keys has only compared the items of
`history.inputs` with those of the last deployment. Its plan must name each change of a user's object, and allows changes
of machines and add-ons only if a setting, a machine or the version changes.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

VERSION = "version of kfs"
SETTING = "setting "
MACHINE = "machine "
USER = "user "
REPLACED = "the earlier "
"""The beginning of a removal that a replacement needs."""
_WITHOUT_MACHINES = (f"{SETTING}manifests", f"{SETTING}users")
_WRITING = ("create", "update", "forget")
"""An object that the file has added may exist already. The action `forget` leaves an object in the cluster."""

Line = tuple[str, str, str, str]
"""The place, the action, the subject and the detail of a change."""


@dataclass(frozen=True)
class Basis:
    """What a plan is bound to."""

    inputs: str
    """The digest of the inputs."""
    last: int
    """The number of the last deployment."""
    last_complete: int


def compare_items(deployed: Mapping[str, str], wanted: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yields the action and the subject of each item that differs. A setting without a value returns to its default."""
    for subject in sorted(deployed.keys() | wanted.keys()):
        if deployed.get(subject) != wanted.get(subject):
            if subject.startswith(SETTING) or (subject in deployed and subject in wanted):
                yield "update", subject
            else:
                yield "create" if subject in wanted else "delete", subject


def list_differences(reviewed: Collection[Line], present: Collection[Line]) -> list[str]:
    """Compares two plans that have read the machines."""
    added = [f"not reviewed: {_describe(line)}" for line in present if line not in reviewed]
    return added + [f"no longer needed: {_describe(line)}" for line in reviewed if line not in present]


def list_unreviewed(reviewed: Sequence[Line], items: Collection[str], present: Collection[Line]) -> list[str]:
    """Compares the plan of a job without the keys with a complete one. `items` are all subjects that the job has seen."""
    actions = {subject: action for _, action, subject, _ in reviewed}
    changes_machines = any(
        subject.startswith((SETTING, MACHINE, VERSION)) and subject not in _WITHOUT_MACHINES for subject in actions
    )

    def is_reviewed(action: str, subject: str) -> bool:
        if subject in actions:
            return action == actions[subject] or action in _WRITING
        if subject in items or subject.startswith((REPLACED, USER)):
            return False
        return changes_machines

    return [f"not reviewed: {_describe(line)}" for line in present if not is_reviewed(line[1], line[2])]


def _describe(line: Line) -> str:
    place, action, subject, detail = line
    return f"{place}: {action} {subject}" + (f" ({detail})" if detail else "")
