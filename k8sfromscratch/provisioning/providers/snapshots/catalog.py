"""The snapshots of a cluster on this host. They are outside the cluster's directory, so they outlive the cluster.

    snapshots/CLUSTER/NAME ─► .data/ID/snapshot.json     the description, which is written first
                                       state/            keys, certificates and kubeconfig
                                       …                 the machines (`MachineStore`)

The symbolic link NAME is created last, or replaces the previous one. A directory without a link is therefore left from a
killed command or from a replaced snapshot, and can be deleted.
"""

import re
import secrets
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, ValidationError

from k8sfromscratch.linux.durable_files import draft_file, replace_file
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.permissions import ensure_private_directory

DESCRIPTION = "snapshot.json"
STATE = "state"
NAME = r"^[A-Za-z0-9][-A-Za-z0-9_.]{0,62}$"


class Description(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)

    format: Literal[1] = 1
    uid: str = Field(pattern=r"^[0-9a-f]{16}$")
    """Stays the same if the snapshot is exported and imported."""
    name: str = Field(pattern=NAME)
    created: AwareDatetime
    version: str
    """Release of the project that saved the snapshot."""
    architecture: str
    settings: dict[str, str]
    """The fields of `ClusterSpec` that describe the machines. None names a file, which another host would lack."""
    has_dns: bool
    """Whether the cluster's DNS answered when the snapshot was saved."""


@dataclass(frozen=True)
class Snapshot:
    directory: Path
    description: Description


def parse_description(text: bytes, where: Path) -> Description:
    """Raises ProvisioningError if the text is damaged or has another format."""
    try:
        return Description.model_validate_json(text)
    except ValidationError as error:
        first = error.errors()[0]
        field = ".".join(map(str, first["loc"])) or DESCRIPTION
        raise ProvisioningError(
            f"{where} is damaged, or a newer release has saved it ({field}: {first['msg']}): use that release",
            code=Code.SNAPSHOT_DAMAGED,
        ) from None


def check_name(name: str) -> None:
    if not re.fullmatch(NAME, name):
        raise ProvisioningError(
            f"{name!r} is not a name for a snapshot: use up to 63 letters, digits and `-_.`, beginning with a letter or"
            " a digit",
            code=Code.INVALID_ARGUMENTS,
        )


def create_uid() -> str:
    return secrets.token_hex(8)


class Catalog:
    """The snapshots in one directory. Callers hold the cluster's lock while they change it."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._data = directory / ".data"

    def list_snapshots(self) -> dict[str, Snapshot]:
        """Returns the complete snapshots by name, oldest first."""
        found = {link.name: self._load(link) for link in self._list_links()}
        return dict(sorted(found.items(), key=lambda item: item[1].description.created))

    def get(self, name: str) -> Snapshot:
        """Raises ProvisioningError if there is no such snapshot."""
        links = {link.name: link for link in self._list_links()}
        if name not in links:
            known = f"it has {', '.join(sorted(links))}" if links else "`kfs cluster snapshot save` creates one"
            raise ProvisioningError(
                f"the cluster {self.directory.name!r} has no snapshot {name!r}: {known}", code=Code.SNAPSHOT_NOT_FOUND
            )
        return self._load(links[name])

    def begin(self, description: Description) -> Snapshot:
        """Creates the directory of a new snapshot. It has no name until `finish`."""
        ensure_private_directory(self.directory)
        directory = self._data / create_uid()
        directory.mkdir(mode=0o700, parents=True)
        replace_file(directory / DESCRIPTION, description.model_dump_json(indent=1).encode())
        return Snapshot(directory, description)

    def finish(self, snapshot: Snapshot, name: str) -> None:
        with draft_file(self.directory / name, self.directory / ".link") as link:
            link.symlink_to(snapshot.directory.relative_to(self.directory))

    def forget(self, name: str) -> None:
        self.get(name)
        (self.directory / name).unlink()

    def list_leftovers(self) -> list[Path]:
        """Returns the directories that belong to no name."""
        used = {link.readlink().name for link in self._list_links()}
        return [directory for directory in sorted(self._data.glob("*")) if directory.name not in used]

    def _list_links(self) -> list[Path]:
        links = self.directory.iterdir() if self.directory.exists() else ()
        return [link for link in links if link.is_symlink() and re.fullmatch(NAME, link.name) and link.exists()]

    def _load(self, link: Path) -> Snapshot:
        directory = self.directory / link.readlink()
        return Snapshot(directory, parse_description((directory / DESCRIPTION).read_bytes(), link))
