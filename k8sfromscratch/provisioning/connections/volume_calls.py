"""The calls of `Remote` for the files of volumes. `volumes.sh` and the machine tool do them.

The names of one call must all be those of local volumes, or all of shared ones.
"""

import base64
import re
import shlex
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import IO, Any, NamedTuple

from k8sfromscratch.components.backup.restic import Login
from k8sfromscratch.core.lifecycle.volume_copies import Copy
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.connections.shared_calls import build_shared_script
from k8sfromscratch.provisioning.connections.shell import Shell, build_script, checking_answer, convert
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.model.decisions.differences import Step
from k8sfromscratch.provisioning.model.decisions.listings import Listing, parse_entry
from k8sfromscratch.provisioning.model.decisions.local_volumes import Storage, name_claim
from k8sfromscratch.volume_store.shared import is_shared

CHUNK_MIB = 4
"""Large files travel as base64 through root's commands. With sudo, pyinfra's transfer leaves a readable copy."""
STEP_S = 900
HASH_S = 6 * 3600
FETCH_S = 24 * 3600


class Room(NamedTuple):
    """What the image of an uploaded volume must hold."""

    claim_bytes: int
    used_bytes: int


@dataclass(frozen=True)
class Deleted:
    """A volume that its node keeps after its claim."""

    entry: str
    name: str
    deleted_s: int
    volume: dict[str, Any]
    """Its PersistentVolume, or nothing."""

    @property
    def claim(self) -> str:
        return name_claim(self.volume) if self.volume else ""


class VolumeCalls:
    _shell: Shell

    def _run_volume_step(self, function: str, *words: str, stdin: str = "") -> str:
        """A name can come from a backup, and becomes part of a path and of a command."""
        if invalid := [word for word in words if not re.fullmatch(r"\w[\w.-]*", word, re.ASCII)]:
            raise StepFailed(f"{invalid[0]!r} is not the name of a volume")
        script = build_script("volumes")
        if any(map(is_shared, words)) and function != "list_volume_users":
            script += f"{build_shared_script(self._shell)}require_shared || exit\nVOLUMES=$SHARED\n"
        return self._shell.run(script + shlex.join((function, *words)), stdin=stdin, timeout_s=STEP_S)

    @checking_answer
    def measure_volumes(self, names: Sequence[str]) -> Storage:
        """Leaves out the volumes that this machine lacks. Uploaded copies count as free space, because moves reuse them."""
        disk, uploads, shared, *lines = self._run_volume_step("measure_volumes", *names).splitlines()
        total_bytes, free_bytes, total_inodes, free_inodes = map(int, disk.replace("-", "0").split())
        rows = {name: (int(size), int(count)) for name, size, count in map(str.split, lines) if name in names}
        return Storage(
            free_bytes + int(uploads),
            {name: size_bytes for name, (size_bytes, _) in rows.items()},
            total_bytes,
            free_inodes,
            total_inodes,
            {name: count for name, (_, count) in rows.items()},
            tuple(shared.split()[1:]),
        )

    def list_volumes(self, names: Sequence[str]) -> set[str]:
        """Returns those of the volumes that have a directory on this machine. It reads no files."""
        return set(self._run_volume_step("list_volumes", *names).split()) & set(names)

    def has_uploaded_volume(self, name: str) -> bool:
        """Returns whether `upload_volume` has left a complete copy that is not in use yet."""
        return bool(self._run_volume_step("find_upload", name))

    def is_volume_used(self, name: str) -> bool:
        """Returns whether a container has it mounted."""
        return bool(self._run_volume_step("list_volume_users", name))

    def kill_shared_volume_users(self) -> None:
        self._run_volume_step("kill_shared_users")

    @checking_answer
    def download_volume(self, name: str, output: IO[bytes], *, from_snapshot: bool = False) -> bool:
        """Writes a compressed tar archive. Returns whether tar has noticed that files changed meanwhile."""
        self._run_volume_step(
            "begin_download", name, str(CHUNK_MIB), *([layout.MANUAL_SNAPSHOT] if from_snapshot else [])
        )
        try:
            with track(f"Downloading the volume {name}") as step:
                while not (chunk := self._run_volume_step("download_chunk")).startswith(":"):
                    content = base64.b64decode(chunk)
                    output.write(content)
                    step.done_bytes += len(content)
        finally:
            with suppress(StepFailed):
                self._run_volume_step("end_transfer")
        return chunk == ":changed"

    def upload_volume(self, name: str, archive: Path, room: Room | None = None) -> None:
        """Unpacks the result of `download_volume` beside the volumes. Removes the files after a failure.

        Without `room`, the copy is a plain directory, which needs none of our programs on the machine.
        """
        try:
            self._run_volume_step("cancel_upload", name)
            if room:
                self._shell.call("volume_files.create_incoming", STEP_S, name=name, **room._asdict())
            self._run_volume_step("begin_upload", name)
            with archive.open("rb") as source, track(f"Uploading the volume {name}", archive.stat().st_size) as step:
                while chunk := source.read(CHUNK_MIB * 2**20):
                    self._run_volume_step("upload_chunk", stdin=base64.b64encode(chunk).decode())
                    step.done_bytes += len(chunk)
            self._run_volume_step("end_upload", name)
        except StepFailed:
            with suppress(StepFailed):
                self._run_volume_step("cancel_upload", name)
            raise

    def fetch_volume(self, name: str, copy: Copy, login: Login, claim_bytes: int) -> None:
        """Has the result of `upload_volume`, but the machine reads the files from a repository."""
        self._run_volume_step("cancel_upload", name)
        arguments = {
            "source": copy.volume,
            "snapshot": copy.snapshot,
            "used_bytes": copy.used_bytes,
            "within_s": FETCH_S,
        }
        self._shell.call(
            "volume_files.fetch_copy", FETCH_S, name=name, login=asdict(login), claim_bytes=claim_bytes, **arguments
        )

    @checking_answer
    def take_volume_snapshots(self, names: Sequence[str]) -> set[str]:
        """Pauses the volumes' pods for a moment. Returns nothing unless all of the volumes have an image."""
        return set(self._shell.call("volume_files.take_snapshots", STEP_S, names=names)) & set(names)

    def drop_volume_snapshots(self, names: Sequence[str]) -> None:
        self._shell.call("volume_files.drop_snapshots", STEP_S, names=names)

    @checking_answer
    def list_plain_volumes(self, names: Sequence[str]) -> set[str]:
        return set(self._shell.call("volume_files.list_plain", names=names)) & set(names)

    @checking_answer
    def list_stranded_volumes(self) -> list[str]:
        """Returns the volumes that the release before the last upgrade could not mount."""
        return list(map(str, self._shell.call("volume_files.list_stranded")))

    @checking_answer
    def list_deleted_volumes(self, *, are_shared: bool = False) -> list[Deleted]:
        return convert(list[Deleted], self._shell.call("volume_files.list_deleted", are_shared=are_shared))

    def recover_deleted_volume(self, entry: str, name: str) -> None:
        self._shell.call("volume_files.recover_deleted", STEP_S, entry=entry, name=name)

    def erase_deleted_volume(self, entry: str) -> None:
        self._shell.call("volume_files.erase_deleted", HASH_S, entry=entry)

    def discard_upload(self, name: str) -> None:
        """Deletes the copy that is not in use yet."""
        self._run_volume_step("cancel_upload", name)

    def hash_volume(self, name: str, *, is_uploaded: bool) -> str:
        return str(self._shell.call("volumes.digest", HASH_S, path=_locate(name, is_uploaded)))

    def stamp_volume(self, name: str) -> str:
        """Returns a text that changes with each write to the volume. It reads no contents."""
        return str(self._shell.call("volume_patch.stamp", HASH_S, name=name))

    @checking_answer
    def list_volume_entries(self, name: str, *, is_uploaded: bool) -> Listing:
        """Raises StepFailed unless `Listing` can parse all of it."""
        packed = self._shell.call("volume_patch.list_entries", HASH_S, path=_locate(name, is_uploaded))
        listing = Listing(base64.b64decode(packed))
        for line in listing:
            parse_entry(line)
        return listing

    @checking_answer
    def read_volume_blocks(self, name: str, blocks: Sequence[tuple[str, int]]) -> list[str]:
        """Returns the `data` for each file and offset."""
        found = self._shell.call("volume_patch.read_blocks", STEP_S, name=name, blocks=blocks)
        return [str(data) for data, _ in zip(found, blocks, strict=True)]

    def patch_upload(self, name: str, steps: Sequence[Step], *, is_last: bool) -> None:
        """Changes the uploaded copy. It counts as missing from the first call until the end of the last one."""
        self._shell.call("volume_patch.apply", STEP_S, name=name, steps=steps, is_last=is_last)

    def set_volume_aside(self, name: str, folder: str) -> None:
        """If the volume has files, kills their containers, and moves them into the hidden `folder`."""
        self._run_volume_step("set_volume_aside", name, folder)

    def use_uploaded_volume(self, name: str, folder: str) -> None:
        """Sets the present files aside first."""
        self._run_volume_step("use_uploaded_volume", name, folder)


def _locate(name: str, is_uploaded: bool) -> str:
    return f".incoming/{name}" if is_uploaded else name
