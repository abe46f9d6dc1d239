"""Refuses a deployment from outdated files or with an outdated plan, and records each deployment.

    lock, take newer keys ─► `check_origin` ─► `begin_entry` ─► the changes ─► `end_entry`, or `record_failure`

New inputs are recorded before the first change of the cluster, so that an older file cannot undo a part of an interrupted
deployment either. A deployment of the same commit and inputs gets an entry only if it changes something.
"""

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from k8sfromscratch.api.times import format_time
from k8sfromscratch.core.lifecycle.keys import HISTORY, KeySet
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.provisioning.cluster.control_host import read_host_record, update_host_record
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Procedure, once, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.history.decisions.entries import (
    Entry,
    Origin,
    Result,
    close_entry,
    count_deployments,
    find_deployed,
    find_last_complete,
    format_entries,
)
from k8sfromscratch.provisioning.history.decisions.review import MACHINE
from k8sfromscratch.provisioning.history.inputs import derive_key
from k8sfromscratch.provisioning.history.origin import (
    converting_errors,
    describe_basis,
    explain_refusal,
    find_origin,
    read_history,
    read_workspace,
)
from k8sfromscratch.provisioning.history.published import Published, publish
from k8sfromscratch.provisioning.keys.key_copies import share_with_masters
from k8sfromscratch.provisioning.manifests.connection import connect
from k8sfromscratch.provisioning.manifests.steps import Manifests
from k8sfromscratch.provisioning.model.decisions.people import WATCH
from k8sfromscratch.provisioning.model.decisions.restored_keys import select_newest
from k8sfromscratch.provisioning.plan import CLUSTER, THIS_HOST
from k8sfromscratch.provisioning.preflight.observed_cluster import refuse
from k8sfromscratch.provisioning.users.users import add_holder, check_own_name


@dataclass
class _Progress:
    entry: Entry | None = None
    """The entry of this run, from its beginning to its end."""
    is_stored: bool = False


@once
def _get_progress(deployment: Deployment) -> _Progress:
    return _Progress()


@once
@converting_errors()
def _check(deployment: Deployment) -> None:
    data = deployment.data
    if deployment.is_before_restore or data.is_watch:
        return
    keys = deployment.key_store.read()
    # A restore has replaced the objects, and new machines have nothing to lose.
    is_guarded = not data.allow_outdated and not all(master.is_new for master in deployment.masters)
    if keys and is_guarded and (reason := explain_refusal(deployment, keys)):
        problem = Code.OUTDATED_FILE.mark(f"{reason}. To deploy these files anyway, add --allow-outdated")
        if not deployment.is_dry:
            refuse([problem])
        deployment.report.problems[THIS_HOST] = problem
    check_own_name(deployment)
    if data.basis_file or data.reviewed_inputs:
        basis = describe_basis(read_workspace(deployment).inputs, keys)
        if data.basis_file:
            data.basis_file.write_text(json.dumps(asdict(basis)))
        elif data.reviewed_inputs != basis.inputs or data.reviewed_deployment not in (None, basis.last):
            refuse([Code.PLAN_OUTDATED.mark("the files or the cluster have just changed: make a new plan")])


def _build_entry(deployment: Deployment, entries: Sequence[Entry], command: str, origin: Origin) -> Entry:
    is_watch = deployment.data.is_watch
    return Entry(
        count_deployments(entries) + 1,
        format_time(deployment.clock.now()),
        WATCH if is_watch else deployment.user,
        "watch" if is_watch else command,
        origin,
        is_partial=deployment.is_limited or not origin.inputs,
    )


def _name_command(deployment: Deployment, keys: KeySet) -> str:
    if any(master.installation.release.is_restored for master in deployment.masters):
        return "restore"
    return "rotate" if keys.rotation else "apply"


def _begin(deployment: Deployment) -> None:
    keys = deployment.key_store.read()
    assert keys is not None, "the role `pki` has created them"
    entries = read_history(keys)
    origin = Origin() if deployment.data.is_watch else find_origin(deployment, keys)
    deployed = find_deployed(entries)
    progress = _get_progress(deployment)
    entry = _build_entry(deployment, entries, _name_command(deployment, keys), origin)
    files = add_holder(deployment)
    if origin.inputs and (deployed is None or deployed.origin != origin):
        files[HISTORY] = format_entries([*entries, entry])
        # If this run is killed around the next write, the history has either inputs.
        update_host_record(deployment.data, bases=(*read_host_record(deployment.data).bases, origin.inputs))
    if files:
        share_with_masters(deployment, files)
    progress.entry = entry
    progress.is_stored = HISTORY in files
    if origin.inputs:
        update_host_record(deployment.data, bases=(origin.inputs,))


def _close(deployment: Deployment, result: Result) -> None:
    progress = _get_progress(deployment)
    entry = progress.entry
    if entry is None:
        return
    progress.entry = None
    earlier = [other for other in read_history(deployment.key_store.read()) if other.number < entry.number]
    found = (change for changes in deployment.report.changes.values() for change in changes)
    steps = [(change.machine, change.action, change.subject) for change in found if change.machine != THIS_HOST]
    deployed = find_deployed(earlier)
    is_unconfirmed = deployed is not None and deployed.number > find_last_complete(earlier)
    completes = is_unconfirmed and result == "succeeded" and not entry.is_partial
    if progress.is_stored or steps or completes:
        closed = close_entry(entry, result, steps, CLUSTER)
        share_with_masters(deployment, {HISTORY: format_entries([*earlier, closed])})


def _close_at_end(deployment: Deployment) -> None:
    """A command reaches its end also without a worker that has failed."""
    _close(deployment, "failed" if deployment.lost else "succeeded")


def record_failure(deployment: Deployment) -> None:
    """Adds the changes that a failed deployment has made or begun. If that fails too, its entry stays unfinished."""
    with suppress(StepFailed):
        _close(deployment, "failed")


@converting_errors()
def _publish(deployment: Deployment) -> None:
    keys = deployment.key_store.read()
    entries = read_history(keys)
    deployed = find_deployed(entries)
    assert keys is not None and deployed is not None
    key = derive_key(keys)
    with connect(deployment.leading_master) as kubeconfig:
        api = Api(kubeconfig)
        items = read_workspace(deployment).inputs.compute_item_digests(key, api)
        recorded = map(str, Manifests(kubeconfig, ()).read_record())
        machines = [subject for subject in deployment.report.removals if subject.startswith(MACHINE)]
        items = dict.fromkeys((*recorded, *machines), "") | items  # with those that wait for their removal
        name = deployment.data.cluster_name
        number = find_last_complete(entries)
        publish(api, Published(name, number, deployed.describe(), deployed.origin.commit, key, items))


def _end(deployment: Deployment) -> None:
    _close_at_end(deployment)
    has_planner = any(user.role == "plan" for user in deployment.settings.users)
    if has_planner and not deployment.is_limited and not deployment.data.is_watch:
        _publish(deployment)


def record_command(command: str) -> Procedure:
    """Records the changes of a command that applies no file. It is the command's last step."""

    def run(deployment: Deployment) -> None:
        if keys := deployment.key_store.read():
            _get_progress(deployment).entry = _build_entry(deployment, read_history(keys), command, Origin())
            _close_at_end(deployment)

    return Procedure("History | Record the changes", run)


def export_history(file: Path) -> Procedure:
    """Writes the masters' newest history to the file. This host needs no keys."""

    def run(deployment: Deployment) -> None:
        copies = run_on_all(lambda master: master.remote.read_keys(), deployment.active_masters)
        keys = select_newest(filter(None, copies.values()))
        if keys is None:
            raise StepFailed(
                "no master that was reached has the history: start one, or run `kfs cluster apply`",
                code=Code.MACHINES_MISSING,
            )
        file.write_text(format_entries(read_history(keys)))

    return Procedure("History | Read it", run)


check_origin = Procedure("History", check=lambda machine: _check(machine.deployment))
"""It follows the preflight, which has locked the machines, and has taken the masters' newer keys."""
begin_entry = Procedure("History | Record the deployment", _begin)
"""It follows the role `pki`, which would overwrite the masters' record."""
end_entry = Procedure("History | Record the changes", _end)
