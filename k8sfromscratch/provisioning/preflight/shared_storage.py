"""Tests the shared storage, for deployments and for `kfs cluster check`. No call waits long for a server that hangs.

one machine creates a directory with a random name ─► each machine adds a file to it ─► the first one finds these files
"""

import secrets
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial

from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.shared_calls import SharedState
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.volume_store.shared import Source

REMEDY = "repair its server, its export or its mount, and run `kfs cluster apply`"


def read_states(machines: Sequence[Machine]) -> Mapping[Machine, SharedState]:
    return run_on_all(lambda machine: machine.remote.read_shared_storage(), machines)


def describe_problem(source: Source, machine: str, problem: str) -> str:
    return f"{machine} cannot use the shared storage {source} ({problem})"


def prove(source: Source, author: Machine, machines: Sequence[Machine]) -> dict[Machine, str]:
    """Returns the problem of each machine that does not share its files with `author`, in both directions."""
    proof = f".kfs-proof-{secrets.token_hex(8)}"
    if problem := _attempt(author, partial(author.remote.offer_shared_proof, source, proof)):
        return dict.fromkeys(machines, f"{author.name} cannot begin the test") | {author: problem}

    def answer(machine: Machine) -> str:
        return _attempt(machine, partial(machine.remote.answer_shared_proof, source, proof, author.name))

    try:
        problems = run_on_all(answer, machines)
        found = author.remote.find_shared_entries(source, [f"{proof}/{machine.name}" for machine in machines])
    except StepFailed as error:
        return dict.fromkeys(machines, f"the test has failed on {error}")
    finally:
        with suppress(StepFailed):
            author.remote.remove_shared_proof(source, proof)
    return {
        machine: problem or f"{author.name} does not see what it writes"
        for machine, problem in problems.items()
        if problem or f"{proof}/{machine.name}" not in found
    }


def _attempt(machine: Machine, call: Callable[[], None]) -> str:
    try:
        call()
    except StepFailed as error:
        return str(error).removeprefix(f"{machine.name}: ")
    return ""


def find_reader(deployment: Deployment) -> Machine:
    """Returns a machine through which a command can reach the shared volumes, if possible a master. Raises StepFailed."""
    source = deployment.shared_storage
    if source is None:
        raise StepFailed(
            "the cluster has no shared storage: set `shared_storage`, and run `kfs cluster apply`",
            code=Code.SHARED_STORAGE_FAILED,
        )
    problems = []
    for machines in (deployment.active[:1], deployment.active[1:]):
        with suppress(Unreachable):
            for machine, state in read_states(machines).items():
                if state.is_working and state.source == source:
                    return machine
                problems.append(describe_problem(source, machine.name, state.problem or "it is not connected yet"))
    raise StepFailed(f"{[*problems, 'no machine responds'][0]}: {REMEDY}", code=Code.SHARED_STORAGE_FAILED)
