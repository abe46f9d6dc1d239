"""The calls of `Remote` for the files of local volumes. `volumes.sh` and `machine_tool.volumes` do them."""

import base64
import json
import re
import shlex
import zlib
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO

from pydantic import TypeAdapter

from k8sfromscratch.provisioning.connections.shell import Shell, build_script, checking_answer
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.model.decisions.differences import Entry, Step
from k8sfromscratch.provisioning.model.decisions.local_volumes import Storage

CHUNK_MIB = 4
"""Large files travel as base64 through root's commands. With sudo, pyinfra's transfer leaves a readable copy."""
STEP_S = 900
HASH_S = 6 * 3600


class VolumeCalls:
    _shell: Shell

    def _run_volume_step(self, function: str, *words: str, stdin: str = "") -> str:
        """A name can come from a backup, and becomes part of a path and of a command."""
        if invalid := [word for word in words if not re.fullmatch(r"\w[\w.-]*", word, re.ASCII)]:
            raise StepFailed(f"{invalid[0]!r} is not the name of a volume")
        return self._shell.run(build_script("volumes") + shlex.join((function, *words)), stdin=stdin, timeout_s=STEP_S)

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

    @checking_answer
    def download_volume(self, name: str, output: IO[bytes]) -> bool:
        """Writes a compressed tar archive. Returns whether tar has noticed that files changed meanwhile."""
        self._run_volume_step("begin_download", name, str(CHUNK_MIB))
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

    def upload_volume(self, name: str, archive: Path) -> None:
        """Unpacks the result of `download_volume` beside the volumes. Removes the files after a failure."""
        try:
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

    def discard_upload(self, name: str) -> None:
        """Deletes the copy that is not in use yet."""
        self._run_volume_step("cancel_upload", name)

    def hash_volume(self, name: str, *, is_uploaded: bool) -> str:
        return str(self._shell.call("volumes.digest", HASH_S, path=_locate(name, is_uploaded)))

    def stamp_volume(self, name: str) -> str:
        """Returns a text that changes with each write to the volume. It reads no contents."""
        return str(self._shell.call("volume_patch.stamp", HASH_S, name=name))

    @checking_answer
    def list_volume_entries(self, name: str, *, is_uploaded: bool) -> list[Entry]:
        packed = self._shell.call("volume_patch.list_entries", HASH_S, path=_locate(name, is_uploaded))
        adapter = TypeAdapter(Entry)
        lines = zlib.decompress(base64.b64decode(packed)).splitlines()
        return [adapter.validate_python(json.loads(line)) for line in lines]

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
