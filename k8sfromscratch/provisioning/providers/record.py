"""Record of everything that the lab has created on this host. `down` removes exactly that.

Each entry is written *before* the object is created. An interrupted run can therefore leave an entry without an object,
but never an object without an entry. The record is `record.json` in the lab's state directory, and is replaced atomically.
Only one process, thread or greenlet can change it at a time (`LabRecord.locked`).
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from pydantic import BaseModel, Field, ValidationError, model_validator

from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.provisioning.artifacts.cache_lock import wait_for_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.migrations import migrate_lab_record
from k8sfromscratch.provisioning.model.state_directory import StateDirectory

_THREADS = threading.RLock()


class MachineRecord(BaseModel, extra="forbid"):
    """A machine. Its process is identified by ID and start time (clock ticks since boot), because another process may
    get the same ID later.
    """

    root: str
    layers: list[str] = Field(default_factory=list)
    """Directory trees below the machine's own, uppermost first."""
    pid: int | None = None
    start_time: int | None = None
    cgroup: str = ""


class NetworkRecord(BaseModel, extra="forbid"):
    bridge: str
    nft_table: str
    iptables_chain: str = ""
    """Empty if iptables' FORWARD chain needs no rule."""
    sysctls: dict[str, str] = Field(default_factory=dict)
    """Original values of the sysctls that the lab changed."""


class LibvirtRecord(BaseModel, extra="forbid"):
    """Objects created in the libvirt daemon at `uri`. `network` is empty if the machines use an existing bridge."""

    uri: str
    network: str
    pool: str
    more_uris: list[str] = Field(default_factory=list)
    """Further daemons with the same objects."""
    owner: str = ""
    """The identifier in the objects (`provisioning.providers.libvirt.owner`)."""


class LabRecord(BaseModel, extra="forbid"):
    provider: str = ""
    made_with: dict[str, str] = Field(default_factory=dict)
    """Values of the configuration that cannot change while the lab exists (`provisioning.providers.fixed_fields`)."""
    network: NetworkRecord | None = None
    libvirt: LibvirtRecord | None = None
    machines: dict[str, MachineRecord] = Field(default_factory=dict)

    @model_validator(mode="before")
    @classmethod
    def _migrate(cls, fields: object) -> object:
        return migrate_lab_record(fields) if isinstance(fields, dict) else fields

    @classmethod
    def load(cls, state_directory: StateDirectory) -> "LabRecord":
        """Reads the record. Raises ProvisioningError if it is damaged or was written by another version, because the objects in
        it must not be lost.
        """
        file = state_directory.path / "record.json"
        try:
            return cls.model_validate_json(file.read_bytes()) if file.exists() else cls()
        except ValidationError as error:
            first = error.errors()[0]
            where = ".".join(map(str, first["loc"])) or "the file"
            raise ProvisioningError(
                f"{file} cannot be read ({where}: {first['msg']}): run `{state_directory.destroy_command}` with the version that made the"
                " lab; if the file is damaged, remove the objects in it by hand and then delete it",
                code=Code.STATE_DAMAGED,
            ) from None

    def save(self, state_directory: StateDirectory) -> None:
        state_directory.create_for_lab()
        text = self.model_dump_json(indent=2) + "\n"
        replace_file(
            state_directory.path / "record.json", text.encode(), draft=state_directory.path / "record.json.new"
        )

    @classmethod
    @contextmanager
    def locked(cls, state_directory: StateDirectory) -> Iterator["LabRecord"]:
        """Yields the record for reading and changing, and saves it when the block ends, also after an exception. Do no
        slow work in the block, because other processes wait for the lock.
        """
        state_directory.create_for_lab()
        with _THREADS, open(state_directory.path / "lock", "w") as handle:
            wait_for_lock(handle)
            record = cls.load(state_directory)
            try:
                yield record
            finally:
                record.save(state_directory)
