"""The state directory of a cluster: the directory in which the control host keeps everything about it.

    pki/, admin.kubeconfig     the keys, and the administrator's access
    cluster.yaml               the settings of the last deployment
    logs/                      pyinfra's output
    watch.json, power/         the journal of `kfs cluster watch`, and the machines that the user has stopped or started
    ssh/, machines/            only in a lab: the keys and the disks of its machines

Its default place is CLUSTERS_DIR/NAME. A directory in another place, such as `.lab` of a checkout, has a symbolic link
there. `kfs --help` imports this module, so it loads no library at first.
"""

import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from k8sfromscratch.linux.file_locks import lock_file
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.migrations import UNMARKED_LAB_FILES

FILE_NAME = "cluster.yaml"
LAB_VARIABLE = "KFS_LAB_DIR"
MACHINES_VARIABLE = "KFS_MACHINES"
IS_MANAGED = "is_managed"
"""Host data that `kfs cluster` sets, because it saves the copy of the cluster file itself."""
NEW_MACHINES = "new_machines"
"""Host data with the names of the lab's machines that did not exist when the command began."""
KEEPS_STOPPED = "keeps_machines_stopped"
"""Host data with which a lab's machine that does not run counts as unreachable. Otherwise, connecting starts it."""
LAB_DATA = "lab_record"
"""Host data of a lab's machines: the path of the lab's state directory."""
_MARK = "up.lock"
"""The first file of a lab. It shows that the lab owns the directory."""


@dataclass(frozen=True)
class StateDirectory:
    """`path` is absolute, and need not exist."""

    path: Path

    @classmethod
    def find(cls, name: str) -> "StateDirectory":
        """Returns the directory of the cluster with this name, or the place for a new one. Deletes a link without a target."""
        entry = paths.CLUSTERS_DIR / name
        if entry.is_symlink() and not entry.exists():
            entry.unlink()
        return cls(entry.parent / entry.readlink() if entry.is_symlink() else entry)

    @classmethod
    def of_lab(cls, environ: Mapping[str, str] = os.environ) -> "StateDirectory":
        """Returns the state directory of the lab that `make lab` and `inventories/lab.py` use."""
        return cls(Path(environ.get(LAB_VARIABLE) or paths.ROOT / ".lab").absolute())

    @classmethod
    def of_vagrant(cls, environ: Mapping[str, str] = os.environ) -> "StateDirectory":
        """Returns the state directory of the cluster that `vagrant up` creates."""
        return cls(Path(environ.get("VAGRANT_DOTFILE_PATH", paths.ROOT / ".vagrant"), "cluster").absolute())

    @property
    def applied_file(self) -> Path:
        """It exists from the first deployment until the cluster is destroyed."""
        return self.path / FILE_NAME

    @property
    def is_lab(self) -> bool:
        """Whether it contains the record of machines on this host, without which they cannot be removed."""
        return (self.path / "record.json").exists()

    def list_foreign_entries(self) -> list[str]:
        """Returns the names of the files in a directory that no lab has created. `remove` would delete them."""
        names = {entry.name for entry in self.path.glob("*")}
        return [] if _MARK in names or names >= UNMARKED_LAB_FILES else sorted(names)

    def create_for_lab(self) -> None:
        """Creates the directory if necessary, and marks it as a lab's. Call it before any other file is created."""
        self.path.mkdir(parents=True, exist_ok=True)
        (self.path / _MARK).touch()

    @property
    def logs(self) -> Path:
        return self.path / "logs"

    @property
    def machines(self) -> Path:
        return self.path / "machines"

    @property
    def ssh_key(self) -> Path:
        return self.path / "ssh" / "id_ed25519"

    @property
    def known_hosts(self) -> Path:
        return self.path / "ssh" / "known_hosts"

    def locate_host_key(self, machine: str) -> Path:
        """Returns the path of a machine's private host key. The public key has the additional suffix `.pub`."""
        return self.path / "ssh" / f"host_{machine}"

    def write_power_mark(self, machine: str, event: Literal["stopped", "started"]) -> None:
        """Records that the user stops or starts a machine now, so that `kfs cluster watch` leaves it alone."""
        (self.path / "power").mkdir(mode=0o700, exist_ok=True)
        (self.path / "power" / f"{machine}.{event}").touch(0o600)

    def read_power_mark(self, machine: str, event: Literal["stopped", "started"]) -> float:
        """Returns the Unix time of the last such event, or 0."""
        try:
            return (self.path / "power" / f"{machine}.{event}").stat().st_mtime
        except FileNotFoundError:
            return 0.0

    @property
    def is_in_default_place(self) -> bool:
        return self.path.parent == paths.CLUSTERS_DIR

    @property
    def destroy_command(self) -> str:
        """The command that removes this lab, for messages."""
        return f"kfs cluster destroy --name {self.path.name}" if self.is_in_default_place else "make lab-down"

    def advise_on_conflict(self) -> str:
        """Returns the remedy for a file that cannot describe the existing cluster."""
        second = "another name" if self.is_in_default_place else "its own directory in KFS_LAB_DIR"
        return f"set it back, or run `{self.destroy_command}`; a second cluster needs {second}"

    def register(self, name: str) -> None:
        """Lets `kfs cluster` find this directory. Raises ProvisioningError if the name is taken, and OSError."""
        found = self.find(name)
        if found.path.resolve() == self.path.resolve():
            return
        if found.path.exists():
            raise ProvisioningError(f"the name {name} belongs to the cluster in {found.path}", code=Code.NAME_TAKEN)
        found.path.parent.mkdir(parents=True, exist_ok=True)
        found.path.symlink_to(self.path)

    def remove(self) -> None:
        """Deletes the directory and its link. Its machines must be removed before."""
        links = [link for link in paths.CLUSTERS_DIR.glob("*") if link.is_symlink() and link.readlink() == self.path]
        shutil.rmtree(self.path)
        for link in links:
            link.unlink(missing_ok=True)

    @contextmanager
    def lock(self, *, is_shared: bool = False) -> Iterator[None]:
        """Ensures that only one process creates, stops or removes the machines. The lock ends with the process.

        Commands for single machines share the lock with each other.
        """
        self.create_for_lab()
        with (self.path / _MARK).open("w") as handle:
            if not lock_file(handle, is_shared=is_shared, wait=False):
                raise ProvisioningError(
                    "another command is running for this lab: wait until it has ended", code=Code.COMMAND_RUNNING
                )
            yield


def find_default_file() -> Path:
    """Returns the cluster file in the working directory, which need not exist. It may also end in `.yml`."""
    file = Path(FILE_NAME)
    return next(filter(os.path.exists, (file, file.with_suffix(".yml"))), file)


def list_names() -> list[str]:
    """Returns the names of the user's clusters on machines."""
    return sorted(entry.name for entry in paths.CLUSTERS_DIR.glob("*") if os.path.exists(entry / FILE_NAME))
