"""Finds what a deployment must complete or repair: interrupted and missed changes, and changes by hand."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta

from k8sfromscratch.core.lifecycle.keys import KeySet
from k8sfromscratch.core.lifecycle.rotation import list_due_parts, list_takers
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding
from k8sfromscratch.provisioning.model.decisions.machine_list import read_machine_list
from k8sfromscratch.provisioning.model.decisions.observations import Examination, Observed, list_examined
from k8sfromscratch.provisioning.model.decisions.restored_keys import select_newest

ROTATE = "run `kfs cluster rotate`"
BUNDLE_AGE_MAX_DAYS = 90


def judge_deployments(machines: Sequence[Observed]) -> Iterator[Finding]:
    examined = list_examined(machines)
    unfinished = {machine.name: found.unfinished for machine, found in examined if found.unfinished}
    if unfinished:
        command = "rollback" if "rollback" in unfinished.values() else "apply"
        cause = f"`{command}` was interrupted on {', '.join(unfinished)}, or still runs"
        yield Finding("deployments", "", cause, f"run `kfs cluster {command}`")
    else:
        yield from _judge_installations(examined)
        yield from _judge_bundles(examined)
    keys = select_newest(found.keys for machine, found in examined if machine.is_master and found.keys)
    if keys:
        yield from judge_rotation(keys)
        yield from _judge_list(keys, machines)
        if not keys.rotation and not unfinished:
            yield from _judge_key_copies(keys, examined)


def describe_changed_files(name: str, files: Sequence[str]) -> str:
    return f"{', '.join(files)} on {name} has changed since the last complete deployment"


def _judge_installations(examined: Sequence[tuple[Observed, Examination]]) -> Iterator[Finding]:
    first = next((found.release for machine, found in examined if machine.is_master and found.release), None)
    for machine, found in examined:
        if first and not first.is_same_code(found.release):
            cause = f"{machine.name} runs {found.release or 'incomplete code'}, but a master runs {first}"
            yield Finding("deployments", machine.name, cause, APPLY, is_warning=True)
        if found.changed_files:
            cause = describe_changed_files(machine.name, found.changed_files)
            yield Finding("deployments", machine.name, cause, APPLY, is_warning=True)


def _judge_bundles(examined: Sequence[tuple[Observed, Examination]]) -> Iterator[Finding]:
    old = {}
    for machine, found in examined:
        limit = datetime.fromtimestamp(machine.asked_s[1], UTC) - timedelta(days=BUNDLE_AGE_MAX_DAYS)
        if found.bundle_date and found.bundle_date < limit.date().isoformat():
            old[machine.name] = found.bundle_date
    if old:
        cause = f"the programs of {', '.join(old)} lack Debian's security fixes since {min(old.values())}"
        yield Finding("deployments", "", cause, f"run `kfs cluster update`, and then {APPLY}", is_warning=True)


def _judge_key_copies(newest: KeySet, examined: Sequence[tuple[Observed, Examination]]) -> Iterator[Finding]:
    for machine, found in examined:
        if found.keys and (found.keys.step, found.keys.revision) < (newest.step, newest.revision):
            cause = f"{machine.name} has an outdated copy of the cluster's keys and records"
            yield Finding("deployments", machine.name, cause, APPLY, is_warning=True)


def judge_rotation(keys: KeySet) -> Iterator[Finding]:
    if names := list_takers(keys):
        cause = f"{', '.join(names)} had the cluster's keys or root's login, and can still use the cluster"
        yield Finding("deployments", "", cause, f"remove their SSH logins from all machines, and then {ROTATE}")
    elif keys.rotation:
        cause = f"a rotation has stopped in the stage `{keys.rotation.stage}`"
        yield Finding("deployments", "", cause, ROTATE, is_warning=True)
    elif parts := list_due_parts(keys):
        cause = f"a master has left the cluster with keys that are still in use ({', '.join(parts)})"
        yield Finding("deployments", "", cause, ROTATE, is_warning=True)


def _judge_list(keys: KeySet, machines: Sequence[Observed]) -> Iterator[Finding]:
    listed = {machine.name: machine for machine in machines}
    for entry in read_machine_list(keys.files):
        if entry.name not in listed:
            cause = f"{entry.name} ({entry.address}) belongs to the cluster, but is not in the file"
            yield Finding(
                "deployments", entry.name, cause, "add it, or run `kfs cluster apply --prune`", is_warning=True
            )
        elif entry.was_skipped and listed[entry.name].found:
            cause = f"{entry.name} has missed a deployment while it was down"
            yield Finding("deployments", entry.name, cause, APPLY, is_warning=True)
