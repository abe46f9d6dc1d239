"""Copies the files of a volume to another machine, through the control host. All functions raise StepFailed.

the pods run:   `copy_while_running`: the whole volume, and then what has changed meanwhile
they are gone:  `complete_copy`: the last changes, and a comparison of the hashes

The copy has the volume's name, or `new_name`. With that, both can be on one machine.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.provisioning.cluster.deployment import Machine, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.connections.volume_calls import Room
from k8sfromscratch.provisioning.errors import StepFailed, converting_file_errors
from k8sfromscratch.provisioning.model.decisions.differences import Step, list_steps
from k8sfromscratch.provisioning.model.decisions.listings import select_different
from k8sfromscratch.provisioning.model.decisions.local_volumes import LocalVolume
from k8sfromscratch.provisioning.notices import report_activity

BLOCKS_PER_CALL = 64
"""Each call starts a program, and holds its blocks in memory: 16 MiB."""
STEPS_PER_CALL = 5000


@contextmanager
def _naming_failures(volume: LocalVolume) -> Iterator[None]:
    try:
        yield
    except StepFailed as error:
        raise StepFailed(f"the {volume} cannot be copied: {error}", code=Code.VOLUME_COPY_FAILED) from error


def copy_while_running(volume: LocalVolume, source: Remote, target: Machine, new_name: str = "") -> None:
    report_activity(f"Copying the {volume} to {target.name}, while its pods run")
    with _naming_failures(volume):
        _update(volume, source, target.remote, new_name or volume.name)


def complete_copy(volume: LocalVolume, source: Remote, target: Machine, new_name: str = "") -> None:
    report_activity(f"Sending the last changes of the {volume}")
    with _naming_failures(volume):
        _update(volume, source, target.remote, new_name or volume.name)
        sides = {False: (source, volume.name), True: (target.remote, new_name or volume.name)}
        hashes = run_on_all(
            lambda is_copy: sides[is_copy][0].hash_volume(sides[is_copy][1], is_uploaded=is_copy), sides
        )
    if len({*hashes.values()}) > 1:
        raise StepFailed(
            f"the copy of the {volume} on {target.name} differs from it: stop the program that writes to it, or use a"
            " file system with ACLs and extended attributes",
            code=Code.VOLUME_COPY_FAILED,
        )


def _update(volume: LocalVolume, source: Remote, target: Remote, new_name: str) -> None:
    if not target.has_uploaded_volume(new_name):
        _upload(volume, source, target, new_name)
    _send_changes(volume.name, source, target, new_name)


def _upload(volume: LocalVolume, source: Remote, target: Remote, new_name: str) -> None:
    name = volume.name
    with converting_file_errors(), temporary_folder() as folder:
        with (folder / "volume").open("wb") as output:
            source.download_volume(name, output)
        room = Room(volume.claim_bytes, source.measure_volumes([name]).estimate_bytes(name))
        target.upload_volume(new_name, folder / "volume", room)


def _send_changes(name: str, source: Remote, target: Remote, new_name: str) -> None:
    sides = {False: (source, name), True: (target, new_name)}
    entries = run_on_all(
        lambda is_copy: sides[is_copy][0].list_volume_entries(sides[is_copy][1], is_uploaded=is_copy), sides
    )
    batches = list(_split(list_steps(*select_different(entries[False], entries[True]))))
    for batch in batches:
        if writes := [step for step in batch if step["action"] == "write"]:
            blocks = source.read_volume_blocks(name, [(step["name"], step["offset"]) for step in writes])
            for step, data in zip(writes, blocks, strict=True):
                step["data"] = data
        target.patch_upload(new_name, batch, is_last=batch is batches[-1])
        batch.clear()  # a volume can be larger than this host's memory


def _split(steps: Sequence[Step]) -> Iterator[list[Step]]:
    batch: list[Step] = []
    writes = 0
    for step in steps:
        batch.append(dict(step))
        writes += step["action"] == "write"
        if writes == BLOCKS_PER_CALL or len(batch) == STEPS_PER_CALL:
            yield batch
            batch = []
            writes = 0
    if batch:
        yield batch
