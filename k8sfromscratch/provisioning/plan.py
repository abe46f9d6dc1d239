"""The plan of a deployment: the changes that it would make or has made, as text and as JSON.

operations ─► `cluster.report` ─► Plan ─┬─► the last lines of `pyinfra --dry`
                                        └─► file in the host data `plan_file` ─► `kfs cluster plan` and `apply`
"""

import difflib
import json
import re
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from typing import TypeVar

THIS_HOST = "this host"
CLUSTER = "cluster"
"""What the plan names instead of a machine for objects of the API."""
AFTER_CONFIRMATION = "only with --prune, or after a confirmation"
HIDDEN = "(hidden)"
GROUP_MIN = 4
"""Fewer equal machines keep their own lines, and fewer consecutive names are no range."""

T = TypeVar("T", bound=Hashable)

_SIGNS = {"create": "+", "install": "+", "start": "+", "delete": "-", "stop": "-"}
_SECRETS = (
    (re.compile(r"(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(?=-----END |\Z)", re.DOTALL), rf"\1{HIDDEN}"),
    (re.compile(r"(://)[^/\s]+(?=@)"), rf"\1{HIDDEN}"),
    (
        re.compile(
            r"""((?:password|passwd|secret|token|authorization|key-data|[_-]key)["']?[ \t]*[:=][ \t]*)\S.*""", re.I
        ),
        rf"\1{HIDDEN}",
    ),
)
"""A user can add a secret to a file that we declare free of secrets, such as the password in a proxy's URL."""


@dataclass(frozen=True)
class Change:
    """One change. `machine` is the name of a node, or `THIS_HOST`.

    `action` is a verb (create, update, delete, install, start, restart, run), and `subject` its object: a path, a unit,
    or `Kind/name`. `detail` is the reason or the effect. `diff` has the changed lines of a file.
    """

    machine: str
    action: str
    subject: str
    detail: str = ""
    diff: str = ""


@dataclass(frozen=True)
class Plan:
    """`problems` would stop the deployment of a machine, so the changes are incomplete. `notes` would not."""

    changes: tuple[Change, ...] = ()
    problems: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()

    def dump_json(self) -> str:
        return json.dumps(asdict(self), indent=1)

    @classmethod
    def parse_json(cls, text: str) -> "Plan":
        values = json.loads(text)
        changes = tuple(Change(**change) for change in values["changes"])
        return cls(changes, tuple(values["problems"]), tuple(values["notes"]))

    def describe_count(self) -> str:
        """Returns a text such as `3 changes`."""
        count = len(self._list_distinct())
        return "1 change" if count == 1 else f"{count or 'no'} changes"

    def summarize(self) -> list[str]:
        """Returns a line for each machine, such as `  worker-1: restart kubelet.service, update (3)`. It names all deletions."""
        subjects: dict[str, dict[str, list[str]]] = {}
        for machine, action, subject in self._list_distinct():
            subjects.setdefault(machine, {}).setdefault(action, []).append(subject)
        lines = {}
        for machine, actions in subjects.items():
            parts = []
            for verb, names in actions.items():
                is_named = len(names) == 1 or verb in ("delete", "replace")
                parts += [f"{verb} {name}" for name in names] if is_named else [f"{verb} ({len(names)})"]
            lines[machine] = ", ".join(parts)
        return [f"  {join_machines(names)}: {line}" for names, line in group_machines(lines)]

    def _list_distinct(self) -> list[tuple[str, str, str]]:
        return sorted({(change.machine, change.action, change.subject) for change in self.changes})

    def format_lines(self) -> Iterator[str]:
        """Yields a summary, and then the changes of each machine or group of equal machines."""
        if self.changes:
            yield f"Plan: {self.describe_count()}. Nothing was changed yet."
            yield from (*self.summarize(), "")
        by_machine: dict[str, list[Change]] = {}
        for change in self.changes:
            by_machine.setdefault(change.machine, []).append(replace(change, machine=""))
        for names, changes in group_machines({name: tuple(changes) for name, changes in by_machine.items()}):
            yield join_machines(names)
            for change in changes:
                yield from format_change(change)
        yield from (f"Note: {note}" for note in self.notes)
        yield from (f"Problem: {problem}" for problem in self.problems)
        if self.problems:
            yield "The plan is incomplete: correct the problems first."
        elif not self.changes:
            yield "No changes."


def group_machines(values: Mapping[str, T]) -> list[tuple[list[str], T]]:
    """Returns the names of the machines with the same value, at the place of the first one."""
    equal: dict[T, list[str]] = {}
    for name, value in values.items():
        equal.setdefault(value, []).append(name)
    return [
        (equal[value] if len(equal[value]) >= GROUP_MIN else [name], value)
        for name, value in values.items()
        if len(equal[value]) < GROUP_MIN or equal[value][0] == name
    ]


def join_machines(names: Iterable[str]) -> str:
    """Returns all names in a text such as `db, worker-1 to worker-30`."""
    runs: list[list[str]] = []
    for name in sorted(names, key=_split_number):
        if runs and name == _find_successor(runs[-1][-1]):
            runs[-1].append(name)
        else:
            runs.append([name])
    return ", ".join(f"{run[0]} to {run[-1]}" if len(run) >= GROUP_MIN else ", ".join(run) for run in runs)


def _split_number(name: str) -> tuple[str, int]:
    stem = name.rstrip("0123456789")
    return stem, int(name[len(stem) :] or -1)


def _find_successor(name: str) -> str:
    stem, number = _split_number(name)
    return f"{stem}{number + 1:0{len(name) - len(stem)}}" if number >= 0 else ""


def describe_absent(name: str, role: str, *, exists: bool) -> Change:
    """Returns the one change of a lab's machine that does not run. `role` is `master` or `worker`."""
    if exists:
        return Change(name, "start", "machine", "its other changes are unknown until it runs")
    return Change(name, "create", "machine", f"and install a {role}")


NO_NETWORK = "No network plugin runs yet. After you have installed one, `kfs cluster check` tests it"


def describe_readiness(notices: Collection[str]) -> str:
    """Returns the state of a cluster after a successful deployment, for a sentence that begins with its name."""
    return "is installed, and its nodes wait for your network plugin" if NO_NETWORK in notices else "is ready"


def format_change(change: Change) -> Iterator[str]:
    detail = f" ({change.detail})" if change.detail else ""
    yield f"  {_SIGNS.get(change.action, '~')} {change.action} {change.subject}{detail}"
    yield from (f"      {line}" for line in change.diff.splitlines())


def build_diff(before: str, after: str) -> str:
    """Returns the changed lines in the unified format, without the names of the files. Hides what looks like a secret,
    and replaces control characters, which a terminal would execute.
    """
    old = hide_secrets(before).splitlines()
    new = hide_secrets(after).splitlines()
    lines = list(difflib.unified_diff(old, new, lineterm="", n=1))[2:]
    return re.sub(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]", "?", "\n".join(lines)) or "(only secrets or line ends differ)"


def hide_secrets(text: str) -> str:
    """Replaces private keys, the credentials in URLs, and the values of fields such as `password`."""
    for pattern, replacement in _SECRETS:
        text = pattern.sub(replacement, text)
    return text
