"""Record of everything that the lab has created on this host. `down` removes exactly that.

Each entry is written *before* the object is created. An interrupted run can therefore leave an entry without an object,
but never an object without an entry. The record is a JSON file, `.lab/record.json`, that is replaced atomically. Only
one process, thread or greenlet can change it at a time (`LabRecord.locked`).
"""

import fcntl
import json
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.provisioning.paths import ROOT

LAB_DIR = Path(os.environ.get("KFS_LAB_DIR", ROOT / ".lab"))
"""Directory of the running lab: record, keys, certificates, kubeconfig, and machines."""


_THREADS = threading.RLock()


class MachineRecord(BaseModel):
    """A machine. Its process is identified by ID and start time (clock ticks since boot), because another process may
    get the same ID later.
    """

    model_config = ConfigDict(extra="forbid")

    root: str
    layers: list[str] = Field(default_factory=list)
    """Directory trees below the machine's own, uppermost first."""
    pid: int | None = None
    start_time: int | None = None
    cgroup: str = ""


class NetworkRecord(BaseModel):
    model_config = ConfigDict(extra="forbid")

    bridge: str
    nft_table: str
    iptables_chain: str = ""
    """Empty if iptables' FORWARD chain needs no rule."""
    sysctls: dict[str, str] = Field(default_factory=dict)
    """Original values of the sysctls that the lab changed."""


class LibvirtRecord(BaseModel):
    """Objects created in the libvirt daemon at `uri`. `network` is empty if the machines use an existing bridge."""

    model_config = ConfigDict(extra="forbid")

    uri: str
    network: str
    pool: str


class LabRecord(BaseModel):
    model_config = ConfigDict(extra="forbid")

    provider: str = ""
    made_with: dict[str, str] = Field(default_factory=dict)
    """Values of the configuration that cannot change while the lab exists (`lab.fixed_fields`)."""
    network: NetworkRecord | None = None
    libvirt: LibvirtRecord | None = None
    machines: dict[str, MachineRecord] = Field(default_factory=dict)
    left: list[str] = Field(default_factory=list)
    """Unused. The records of earlier releases contain it."""

    @classmethod
    def load(cls, lab_dir: Path = LAB_DIR) -> "LabRecord":
        """Reads the record. Raises LabError if it is damaged or was written by another version, because the objects in
        it must not be lost.
        """
        file = lab_dir / "record.json"
        try:
            return cls.model_validate_json(file.read_bytes()) if file.exists() else cls()
        except ValidationError as error:
            first = error.errors()[0]
            where = ".".join(map(str, first["loc"])) or "the file"
            raise LabError(
                f"{file} cannot be read ({where}: {first['msg']}): run `make lab-down` with the version that made the"
                " lab; if the file is damaged, remove the objects in it by hand and then delete it"
            ) from None

    def save(self, lab_dir: Path = LAB_DIR) -> None:
        lab_dir.mkdir(parents=True, exist_ok=True)
        fresh = lab_dir / "record.json.new"
        fresh.write_text(json.dumps(self.model_dump(), indent=2) + "\n")
        fresh.replace(lab_dir / "record.json")

    @classmethod
    @contextmanager
    def locked(cls, lab_dir: Path = LAB_DIR) -> Iterator["LabRecord"]:
        """Yields the record for reading and changing, and saves it when the block ends, also after an exception. Do no
        slow work in the block, because other processes wait for the lock.
        """
        lab_dir.mkdir(parents=True, exist_ok=True)
        with _THREADS, open(lab_dir / "lock", "w") as handle:
            fcntl.flock(handle, fcntl.LOCK_EX)
            record = cls.load(lab_dir)
            try:
                yield record
            finally:
                record.save(lab_dir)
