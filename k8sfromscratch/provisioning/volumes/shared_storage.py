"""Connects the machines to `shared_storage`. Each one first proves that it shares the files of another one.

A failure stops no other step of the deployment. The last step reports it.
"""

from collections.abc import Iterator, Mapping

from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.shared_calls import SharedState
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.model.decisions.local_volumes import list_shared_volumes, list_users
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.preflight.shared_storage import REMEDY, describe_problem, prove
from k8sfromscratch.volume_store.shared import FOLDER, Source


def _read_state(machine: Machine, *, asks_server: bool) -> SharedState:
    """A server that has failed in the survey gets a second attempt."""
    if machine.survey and machine.is_untouched and not machine.survey.shared_storage.problem:
        return machine.survey.shared_storage
    return machine.remote.read_shared_storage(asks_server=asks_server)


def _plan(machine: Machine) -> Iterator[Change]:
    source = machine.deployment.shared_storage
    earlier = None if machine.is_new else _read_state(machine, asks_server=False).source
    if earlier != source:
        yield Change(
            machine.name, "create" if source else "delete", "the link to the shared storage", str(source or earlier)
        )


def _run(deployment: Deployment) -> None:
    try:
        problems = _connect(deployment)
    except Unreachable:
        raise
    except StepFailed as error:
        problems = [str(error)]
    deployment.old_failures += map(Code.SHARED_STORAGE_FAILED.mark, problems)


def _connect(deployment: Deployment) -> list[str]:
    """Returns the problems, with their remedies."""
    source = deployment.shared_storage
    machines = dict.fromkeys((deployment.leading_master, *deployment.active))
    states = run_on_all(lambda machine: _read_state(machine, asks_server=True), machines)
    new = [machine for machine in deployment.active if states[machine].source != source]
    earlier = next((state.source for state in states.values() if state.source not in (None, source)), None)
    if earlier:
        _require_unused(deployment, earlier, source)
    if source is None:
        run_on_all(lambda machine: machine.remote.use_shared_storage(None), new)
        return []
    problems = {machine: state.problem for machine, state in states.items() if state.source == source and state.problem}
    if new:
        problems |= _admit(deployment, source, new, states, has_moved=earlier is not None)
    return [f"{describe_problem(source, machine.name, problem)}: {REMEDY}" for machine, problem in problems.items()]


def _admit(
    deployment: Deployment,
    source: Source,
    new: list[Machine],
    states: Mapping[Machine, SharedState],
    *,
    has_moved: bool,
) -> dict[Machine, str]:
    """The first machines come all or not at all: if two of them differ, nothing shows which one has the right files."""
    members = [machine for machine, state in states.items() if state.source == source]
    authors = [machine for machine in members if states[machine].is_working] if members else new
    if not authors:
        return dict.fromkeys(new, "no connected machine can test it")
    problems = prove(source, authors[0], new)
    if problems and not members:
        return problems
    if has_moved:
        _require_volumes(deployment, source, authors[0])
    admitted = [machine for machine in new if machine not in problems]
    run_on_all(lambda machine: machine.remote.use_shared_storage(source), admitted)
    return problems


def _require_unused(deployment: Deployment, earlier: Source, source: Source | None) -> None:
    """Two machines with different storage would each write their own copy of a volume."""
    objects = deployment.leading_master.remote.list_volume_objects()
    volumes = list_shared_volumes(objects["persistentvolumes"])
    if len(deployment.active) < len(deployment.machines):
        obstacle = "this run does not reach all machines: start them"
    elif volumes and source is None:
        obstacle = f"it has the {volumes[0]}: delete its claim, or run `kfs cluster volume move --class local-path`"
    elif users := list_users(volumes, objects["pods"]):
        obstacle = f"the pod {users[0]['metadata']['name']} uses it: stop all pods with shared volumes"
    else:
        return
    raise StepFailed(f"the machines keep the shared storage {earlier}, because {obstacle}, or restore the setting")


def _require_volumes(deployment: Deployment, source: Source, author: Machine) -> None:
    volumes = list_shared_volumes(deployment.leading_master.remote.list_volume_objects()["persistentvolumes"])
    found = author.remote.find_shared_entries(source, [f"{FOLDER}/{volume.name}" for volume in volumes])
    if missing := [volume for volume in volumes if f"{FOLDER}/{volume.name}" not in found]:
        raise StepFailed(
            f"the machines keep their shared storage, because {source} lacks the {missing[0]}: copy the folder {FOLDER}"
            " there. If its files are lost, delete the claims, and restore them with `kfs cluster restore --claim`"
        )


connect_shared_storage = Procedure("Storage | The machines share their files", _run, _plan, is_local=True)
"""It follows the role `node`."""
