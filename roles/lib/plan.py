"""Collects the changes that operations announce, and reports the plan at the end of a dry run.

A real run with the host data `plan_file` reports its changes in the same way, so both count alike.

pyinfra knows only whether an operation has commands. An operation therefore calls `announce` for each change, before it
yields its first command: pyinfra runs it no further when it detects changes. Other operations with commands, such as
pyinfra's own, are listed under their names.

A dry run executes no earlier operation. An operation must therefore compare the machine with what the roles want, and
not with a file that an earlier operation would write. Waiting for a service is not a change.
"""

import logging
from collections.abc import Iterator
from pathlib import Path

from pyinfra import logger
from pyinfra.api import Host
from pyinfra.context import ctx_host, host, inventory, state

from k8sfromscratch.provisioning.connections.own_connector import unreachable
from k8sfromscratch.provisioning.dry_run import ABSENCE, CREATED, is_dry_run
from k8sfromscratch.provisioning.plan import (
    AFTER_CONFIRMATION,
    CLUSTER,
    THIS_HOST,
    Change,
    Plan,
    describe_absent,
    format_change,
)
from k8sfromscratch.roles.lib.cluster import is_absent

__all__ = [
    "THIS_HOST",
    "announce",
    "announce_waiting",
    "collect_notices",
    "is_dry_run",
    "is_reported",
    "note",
    "report_plan",
    "report_problem",
    "wants_diff",
]

_announced: dict[tuple[str, str | None], list[Change]] = {}
"""By the name of the host and pyinfra's hash of the operation. The hash is None outside of operations."""
_removals: list[Change] = []
_notes: list[str] = []
_problems: dict[str, str] = {}


def announce(action: str, subject: str, detail: str = "", *, machine: str | None = None, diff: str = "") -> None:
    """Adds a change to the plan: `announce("restart", "kubelet.service", "pods keep running")`.

    `machine` is the name of a node or `THIS_HOST`, by default the current host. No argument may contain a secret.
    """
    change = Change(machine or getattr(host.data, "node_name", host.name), action, subject, detail, diff)
    if is_reported():
        _announced.setdefault((host.name, host.current_op_hash), []).append(change)
    if diff and not is_dry_run():
        for line in format_change(change):
            host.log(line)


def announce_waiting() -> None:
    """States that the commands of the current operation change nothing."""
    if is_reported():
        _announced.setdefault((host.name, host.current_op_hash), [])


def is_reported() -> bool:
    """Returns whether this run ends with a list of its changes."""
    return is_dry_run() or (ctx_host.isset() and bool(getattr(host.data, "plan_file", None)))


def wants_diff() -> bool:
    """Returns whether the run has the option `--diff`."""
    return bool(state.config.DIFF)


def note(text: str) -> None:
    """Adds a remark to the plan."""
    _notes.append(text)


def report_problem(text: str) -> None:
    """Records why the deployment of the current host would fail."""
    _problems.setdefault(host.name, text)


def collect_notices(record: logging.LogRecord) -> bool:
    """A filter for pyinfra's logger that adds the messages of `provisioning.notices` to the plan. It keeps all records."""
    match getattr(record, "notice", None):
        case ("removal", subject):
            _removals.append(Change(CLUSTER, "delete", subject, AFTER_CONFIRMATION))
        case ("notice", text):
            note(text)
    return True


def report_plan() -> None:
    """Writes the plan to the file in the host data `plan_file`, or else to pyinfra's log."""
    problems = {each.name: unreachable.get(each.name, "its state could not be read") for each in state.failed_hosts}
    problems |= _problems
    changes = [change for each in inventory if each in state.activated_hosts for change in _list_changes(each)]
    plan = Plan(
        tuple(sorted(dict.fromkeys((*changes, *_removals)), key=lambda change: change.machine != THIS_HOST)),
        tuple(f"{name}: {problem}" for name, problem in sorted(problems.items())),
        tuple(dict.fromkeys(_notes)),
    )
    if file := next(iter(inventory)).data.get("plan_file"):
        Path(file).write_text(plan.dump_json())
        return
    logger.info("--> Plan:")
    for line in plan.format_lines():
        logger.info(line)


def _list_changes(machine: Host) -> Iterator[Change]:
    name = machine.data.get("node_name") or machine.name
    if is_absent(machine) or machine.data.get(CREATED):
        kind = "master" if "masters" in machine.groups else "worker"
        yield describe_absent(name, kind, exists=machine.data.get(ABSENCE) == "start")
        return
    if machine.data.get(CREATED) is False:
        yield Change(name, "start", "machine")
    yield from _announced.get((machine.name, None), ())
    if machine.name in _problems or machine in state.failed_hosts:
        return
    for operation in machine.op_hash_order:
        if (machine.name, operation) in _announced:
            yield from _announced[machine.name, operation]
        elif operation in state.ops[machine]:
            data = state.get_op_data_for_host(machine, operation)
            with ctx_host.use(machine):
                result = data.operation_meta
                will_change = result.will_change if is_dry_run() else result.is_complete() and result.did_change()
            if will_change:
                title = ", ".join(sorted(state.get_op_meta(operation).names))
                yield Change(name, "run", title, "if its condition is true" if data.global_arguments["_if"] else "")
