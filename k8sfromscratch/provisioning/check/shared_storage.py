"""Finds the machines that cannot use the shared storage, and the shared volumes that have lost their files."""

from collections.abc import Iterator, Sequence

from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.volume_fields import CLOSED
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding
from k8sfromscratch.provisioning.model.decisions.local_volumes import list_claimed_volumes, name_claim
from k8sfromscratch.provisioning.preflight.shared_storage import REMEDY, describe_problem, prove, read_states
from k8sfromscratch.volume_store.shared import FOLDER, Source


def examine_shared_storage(source: Source, machines: Sequence[Machine], volumes: Sequence[Object]) -> Iterator[Finding]:
    """`volumes` are all PersistentVolumes. The proof is repeated, because another file system may be mounted now."""
    states = read_states(machines)
    working = [machine for machine, state in states.items() if state.source == source and state.is_working]
    failed = prove(source, working[0], working) if working else {}
    for machine, state in states.items():
        if state.source != source:
            cause = f"{machine.name} is not connected to the shared storage {source}"
            yield Finding("volumes", machine.name, cause, APPLY, is_isolated=True)
        elif problem := state.problem or failed.get(machine):
            yield Finding(
                "volumes", machine.name, describe_problem(source, machine.name, problem), REMEDY, is_isolated=True
            )
    if working and working[0] not in failed:
        yield from _find_missing(source, working[0], volumes)
    for volume in volumes:
        if CLOSED in annotations_of(volume):
            cause = f"a command has closed the volume of {name_claim(volume)}, so no pod starts with it"
            remedy = f"repeat that command, or run `kubectl annotate pv {key_of(volume)} {CLOSED}-`"
            yield Finding("volumes", "", cause, remedy, is_isolated=True)


def _find_missing(source: Source, reader: Machine, volumes: Sequence[Object]) -> Iterator[Finding]:
    claimed = list_claimed_volumes(volumes, with_shared=True)
    paths = {f"{FOLDER}/{volume.name}": volume for volume in claimed if not volume.node}
    try:
        found = reader.remote.find_shared_entries(source, [*paths]) if paths else set()
    except StepFailed as error:
        yield Finding(
            "volumes", reader.name, describe_problem(source, reader.name, str(error)), REMEDY, is_isolated=True
        )
        return
    for path, volume in paths.items():
        if path not in found:
            remedy = f"run `kfs cluster volume recover {volume.claim}` or `kfs cluster restore --claim {volume.claim}`"
            yield Finding("volumes", "", f"the shared storage {source} lacks the {volume}", remedy, is_isolated=True)
