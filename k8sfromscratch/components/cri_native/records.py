"""The sandboxes and containers of this machine, in files.

    ROOT/sandboxes/ID/cri.json      what the kubelet wants to read again: names, labels, annotations
    ROOT/containers/ID/cri.json
    ROOT/containers/ID/…            the files of `native_runtime.tasks`

The fields in cri.json never change, so they are read only once. The state comes from the other files.
"""

import json
import secrets
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.native_runtime.control_group import ControlGroup
from k8sfromscratch.native_runtime.tasks import EXIT, Exit, Running, read_exit, read_running, write_file
from k8sfromscratch.node_interfaces.cri import cri_messages as cri

SANDBOXES, CONTAINERS = "sandboxes", "containers"
_FIELDS = "cri.json"
LOST_CODE = 255
"""The exit code of a container whose supervisor was killed. containerd uses the same."""


@dataclass(eq=False)
class RuntimeRecord:
    """A sandbox or a container. `shared` are the fields that CRI's lists and statuses share, and `own` all others."""

    id: str
    directory: Path
    created_ns: int
    shared: dict[str, Any]
    own: dict[str, Any]
    running: Running | None = None
    exit: Exit | None = None

    @property
    def group(self) -> str:
        return str(self.own["group"])

    def find_running(self) -> Running | None:
        """Returns the processes, which may have ended, or None if they were never started."""
        self.running = self.running or read_running(self.directory)
        return self.running

    def require_process(self) -> ProcessId:
        """Returns the first process. Raises Rejected if it has ended."""
        running = self.find_running()
        if running is None or not running.is_alive:
            raise Rejected(StatusCode.FAILED_PRECONDITION, f"{self.id!r} is not running")
        return running.process

    def read_state(self) -> int:
        """Returns the state of a container. Its files can change at any time, but only forward."""
        if self.exit is None:
            running = self.find_running()
            is_lost = running is not None and not running.is_supervisor_alive
            self.exit = read_exit(self.directory)
            if self.exit is None and is_lost:
                self.exit = self._record_loss()
        if self.exit is not None:
            return cri.CONTAINER_EXITED
        return cri.CONTAINER_CREATED if self.running is None else cri.CONTAINER_RUNNING

    def _record_loss(self) -> Exit:
        """Ends a container without a supervisor, because nobody would read its output and its exit code."""
        ControlGroup(self.group).remove()
        lost = Exit(LOST_CODE, "Unknown", time.time_ns(), "the process that held the container was killed")
        write_file(self.directory / EXIT, asdict(lost))
        return lost


class Records:
    def __init__(self, root: Path) -> None:
        """Reads all records. Deletes those that a killed process has not completed."""
        self._root = root
        self._records: dict[str, dict[str, RuntimeRecord]] = {SANDBOXES: {}, CONTAINERS: {}}
        for kind, records in self._records.items():
            (root / kind).mkdir(parents=True, exist_ok=True, mode=0o700)
            for directory in (root / kind).iterdir():
                if (directory / _FIELDS).exists():
                    fields = json.loads((directory / _FIELDS).read_text())
                    records[directory.name] = RuntimeRecord(directory.name, directory, **fields)
                else:
                    self._delete_directory(kind, directory.name)

    @contextmanager
    def new_directory(self, kind: str) -> Iterator[Path]:
        """Creates the directory of a new sandbox or container. Its name is the id.

        Deletes it if the block fails, and raises Rejected if the reason is a file, for example a device that is missing.
        """
        directory = self._root / kind / secrets.token_hex(32)
        directory.mkdir(mode=0o700)
        try:
            yield directory
        except BaseException as error:
            self._delete_directory(kind, directory.name)
            if isinstance(error, OSError):
                message = f"{error.filename or directory}: {(error.strerror or '').lower()}"
                raise Rejected(StatusCode.UNKNOWN, message) from error
            raise

    def add(self, kind: str, directory: Path, shared: dict[str, Any], **own: Any) -> RuntimeRecord:
        """Completes the record. `own` must contain `group`, the control group."""
        fields = {"created_ns": time.time_ns(), "shared": shared, "own": own}
        write_file(directory / _FIELDS, fields)
        record = self._records[kind][directory.name] = RuntimeRecord(directory.name, directory, **fields)  # type: ignore[arg-type]
        return record

    def get(self, kind: str, identity: str) -> RuntimeRecord:
        """Raises Rejected if it does not exist."""
        record = self._records[kind].get(identity)
        if record is None:
            raise Rejected(StatusCode.NOT_FOUND, f"{kind.removesuffix('s')} {identity!r} not found")
        return record

    def find(self, kind: str, identity: str) -> Iterable[RuntimeRecord]:
        """Returns the record with this id, or nothing: stopping and removing succeed also if it does not exist."""
        return [self._records[kind][identity]] if identity in self._records[kind] else []

    def list(self, kind: str, labels: Mapping[str, str] | None = None) -> list[RuntimeRecord]:
        wanted = (labels or {}).items()
        return [record for record in self._records[kind].values() if wanted <= record.shared["labels"].items()]

    def members(self, sandbox_id: str) -> Iterable[RuntimeRecord]:
        """Returns the containers of a sandbox."""
        return [record for record in self.list(CONTAINERS) if record.own["sandbox_id"] == sandbox_id]

    def delete(self, kind: str, identity: str) -> None:
        """Deletes the files, the description first: if this process is killed, the next one deletes the rest."""
        self._records[kind].pop(identity, None)
        self._delete_directory(kind, identity)

    def _delete_directory(self, kind: str, name: str) -> None:
        with Directory.at(self._root / kind) as parent:
            if parent.status(f"{name}/{_FIELDS}") is not None:
                parent.move(f"{name}/{_FIELDS}", f"{name}/deleted.json")
            parent.delete(name)


def describe(config: Any) -> dict[str, Any]:
    """Returns the fields that a configuration and the answers of CRI share."""
    metadata = {field.name: getattr(config.metadata, field.name) for field in config.metadata.DESCRIPTOR.fields}
    return {"metadata": metadata, "labels": dict(config.labels), "annotations": dict(config.annotations)}
