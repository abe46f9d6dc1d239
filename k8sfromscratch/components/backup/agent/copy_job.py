"""Copies the volumes that pods use together, as they are at one moment (`volume_store.moments`).

A plain directory has no snapshots. Its files are first copied while the pods run, so that the copy in the pause sends
only the last changes. Shared volumes are such directories.
"""

import asyncio
import shutil
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

from pydantic import BaseModel, Field

from k8sfromscratch.components.backup.config import AgentFlags
from k8sfromscratch.components.backup.restic import Login, Restic
from k8sfromscratch.linux.detached import detach
from k8sfromscratch.volume_store import moments, shared
from k8sfromscratch.volume_store.images import Image
from k8sfromscratch.volume_store.store import VolumeStore
from k8sfromscratch.volume_store.users import find_freezers

PURPOSE = "scheduled"
COMMAND_S = 120
BLOCK_BYTES = 4096
TOO_LONG = (
    f"it is a plain directory, whose copy needs a pause of more than {moments.PAUSE_S} s. `kfs cluster volume move` gives"
    " it a file system with snapshots; a shared volume needs `--class local-path`"
)


class Source(BaseModel):
    name: str = Field(pattern=r"^\w[\w.-]*$")
    login: Login
    parent: str
    """The snapshot whose unchanged files need not be read again, or an empty text."""


class Command(BaseModel):
    pod: str
    container_id: str
    text: str


class Order(BaseModel):
    sources: list[Source]
    commands: list[Command]
    time_s: int
    within_s: float
    is_live: bool = False
    """True if pods of other nodes can write, so that a pause would not help."""


class Stored(BaseModel):
    snapshot: str
    used_bytes: int
    sent_bytes: int


class Result(BaseModel):
    """`stored` is empty, or has all volumes. It can have them despite a `problem` of a command."""

    stored: dict[str, Stored] = {}
    problem: str = ""
    pause_s: float = 0


def clean_up(flags: AgentFlags) -> None:
    """Removes what a killed job has left."""
    shutil.rmtree(flags.scratch_dir, ignore_errors=True)
    for image in VolumeStore(Path(flags.volumes_dir)).list_images():
        with suppress(OSError):  # the next job for this volume reports it
            if PURPOSE in image.list_purposes():
                image.drop_snapshot(PURPOSE)


def run(flags: AgentFlags, order: Order) -> Result:
    job = _Job(flags, order)
    try:
        return job.run()
    except OSError as error:
        return Result(problem=str(error))


def _require_shared(root: Path) -> None:
    """A job that waits for a hung server would keep all later jobs of this node waiting."""
    source = shared.read_source(root)
    try:
        detach(partial(shared.wait_for_server, root)).result(shared.ANSWER_S)
        shared.probe(root)
    except OSError as error:
        raise OSError(f"the shared storage {source} cannot be used: {str(error) or 'it does not respond'}") from error


class _Job:
    def __init__(self, flags: AgentFlags, order: Order) -> None:
        self._flags = flags
        self._order = order
        self._store = VolumeStore(Path(flags.volumes_dir))
        self._sources = {source.name: source for source in order.sources}
        self._deadline_s = time.monotonic() + order.within_s

    def run(self) -> Result:
        names = [*self._sources]
        if any(map(shared.is_shared, names)):
            _require_shared(self._store.root.with_name(shared.LINK))
        if missing := [name for name in names if not (self._locate(name) / name).is_dir()]:
            return Result(problem=f"{self._locate(missing[0]) / missing[0]} is missing")
        plain = [name for name in names if not self._store.find_image(self._store.root / name)]
        is_used = bool(plain and not self._order.is_live and find_freezers(names))
        drafts = {name: self._copy(name, self._locate(name), is_draft=True) for name in plain if is_used}
        problem = "; ".join(filter(None, map(self._run_command, self._order.commands)))
        if self._order.is_live:
            return Result(stored={name: self._copy(name, self._locate(name)) for name in names}, problem=problem)
        try:
            images = moments.prepare_snapshots(self._store, names, PURPOSE)
            began_s = time.monotonic()
            stored = self._pause(images, plain, drafts, is_used=is_used)
            pause_s = time.monotonic() - began_s
            for name, image in images.items():
                stored[name] = self._copy(name, image.locate_snapshots(PURPOSE))
                stored[name].used_bytes = image.measure()[1]
        finally:
            moments.drop_snapshots(self._store, names, PURPOSE)
        return Result(stored=stored, problem=problem, pause_s=pause_s)

    def _locate(self, name: str) -> Path:
        return shared.locate_store(self._store.root, name)

    def _pause(
        self, images: dict[str, Image], plain: list[str], drafts: dict[str, Stored], *, is_used: bool
    ) -> dict[str, Stored]:
        """Takes the snapshots, and returns the copies of the plain directories."""
        deadline_s = self._deadline_s
        if is_used:
            self._deadline_s = min(deadline_s, time.monotonic() + moments.PAUSE_S - 1)
        try:
            with moments.pause_pods(self._sources):
                moments.take_snapshots(images, PURPOSE)
                return {name: self._copy(name, self._locate(name), draft=drafts.get(name)) for name in plain}
        except TimeoutError as error:
            raise OSError(TOO_LONG if is_used else str(error)) from error
        finally:
            self._deadline_s = deadline_s

    def _copy(self, name: str, folder: Path, *, is_draft: bool = False, draft: Stored | None = None) -> Stored:
        """A file can change through a mapping and keep its times. So a draft is the parent only if there is no other."""
        flags = self._flags
        source = self._sources[name]
        restic = Restic(flags.restic, flags.ca_file, Path(flags.scratch_dir), source.login)
        parent = source.parent or (draft.snapshot if draft else "")
        left_s = self._deadline_s - time.monotonic()
        found = restic.back_up(
            folder, name, parent, self._order.time_s, left_s, is_draft=is_draft, is_live=self._order.is_live
        )
        entries = found["total_files_processed"] + found["dirs_new"] + found["dirs_changed"] + found["dirs_unmodified"]
        used_bytes = found["total_bytes_processed"] + entries * BLOCK_BYTES
        used_bytes = min(used_bytes, shutil.disk_usage(folder).used)  # restic counts the holes of sparse files
        return Stored(snapshot=found["snapshot_id"], used_bytes=used_bytes, sent_bytes=found["data_added_packed"])

    def _run_command(self, command: Command) -> str:
        """Returns why the command has failed, or an empty text."""
        from k8sfromscratch.node_interfaces.cri.cri import CriRuntime  # few pods need gRPC here
        from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure

        async def execute() -> str:
            runtime = CriRuntime(self._flags.container_runtime_endpoint)
            try:
                done = await runtime.exec_sync(command.container_id, ["sh", "-c", command.text], COMMAND_S)
            except RuntimeFailure as error:
                return str(error)
            finally:
                await runtime.close()
            output = (done.stderr or done.stdout).decode(errors="replace").strip()[-200:]
            return f"exit code {done.exit_code}: {output}" if done.exit_code else ""

        cause = asyncio.run(execute())
        return cause and f"the command before the backup has failed in the pod {command.pod} ({cause})"
