"""`kfs cluster history`: prints the deployments that the masters have recorded, or the changes of one."""

import argparse
from collections import Counter
from typing import Any

from k8sfromscratch.core.lifecycle.keys import HISTORY
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.history.decisions.entries import DELETING, Entry, read_entries
from k8sfromscratch.provisioning.model.state_directory import KEEPS_STOPPED
from k8sfromscratch.provisioning.plan import Change, format_change
from k8sfromscratch.provisioning.runner.run import build_call

TASK = "k8sfromscratch.tasks.history"
COLUMNS = ("number", "time", "user", "command", "commit", "result", "changes")
NAMES_MAX = 3
"""A row names this many deletions."""


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments, as_applied=True)
    cluster.require_machines()
    text = cluster.build_pyinfra().read_report(lambda file: (build_call(TASK, {"file": file}), {KEEPS_STOPPED: True}))
    entries = read_entries({HISTORY: text})
    if arguments.number is not None:
        entries = [entry for entry in entries if entry.number == arguments.number]
        if not entries:
            raise SpecError(
                f"the history has no deployment {arguments.number}: `kfs cluster history` lists them",
                code=Code.INVALID_ARGUMENTS,
            )
    if arguments.json:
        selection.print_json({"deployments": list(map(describe_entry, entries))})
    elif not entries:
        print(f"An earlier release has deployed {cluster.name}. Its history begins with the next `kfs cluster apply`.")
    else:
        selection.print_table(list(map(build_row, entries)), COLUMNS)
        if arguments.number is not None:
            _print_changes(entries[0])
    return 0


def describe_entry(entry: Entry) -> dict[str, Any]:
    return {
        "number": entry.number,
        "time": entry.time,
        "user": entry.user,
        "command": entry.command,
        "commit": entry.origin.commit,
        "is_dirty": bool(entry.origin.uncommitted),
        "result": entry.result,
        "changes": [dict(zip(("machine", "action", "subject"), step, strict=True)) for step in entry.changes],
        "omitted_changes": entry.omitted,
    }


def build_row(entry: Entry) -> dict[str, Any]:
    deletions = [f"{action} {subject}" for _, action, subject in entry.changes if action in DELETING]
    counts = Counter(action for _, action, _ in entry.changes if action not in DELETING)
    parts = [*deletions[:NAMES_MAX], *(f"{action} ({count})" for action, count in counts.items())]
    if more := entry.omitted + len(deletions[NAMES_MAX:]):
        parts.append(f"{more} more")
    commit = (entry.origin.commit[:12] or "-") + (" (dirty)" if entry.origin.uncommitted else "")
    without = "unknown" if entry.result == "unfinished" else "none"
    return describe_entry(entry) | {"commit": commit, "changes": ", ".join(parts) or without}


def _print_changes(entry: Entry) -> None:
    print()
    for place in dict.fromkeys(place for place, _, _ in entry.changes):
        print(place)
        for step in entry.changes:
            if step[0] == place:
                print(*format_change(Change(*step)), sep="\n")
    if entry.omitted:
        print(f"The history does not keep the {entry.omitted} other changes.")
