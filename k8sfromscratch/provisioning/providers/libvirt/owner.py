"""The identifier by which a lab knows its domains, networks and pools. Labs of several users can have the same name.

A new lab derives it from this computer and its directory, so it also finds its objects after the directory was deleted.
The record stores it, so the directory can move. A lab of release 0.37.1 keeps its name as its identifier. No
new lab has such an identifier.

Domains and networks contain it in their metadata. A pool has no metadata, so its UUID is derived from the identifier.
"""

import hashlib
import socket
from pathlib import Path

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.record import LabRecord

MACHINE_ID = Path("/etc/machine-id")


def find_owner(name: str, state_directory: StateDirectory) -> str:
    """Returns the identifier of the lab with this name and state directory."""
    if recorded := LabRecord.load(state_directory).libvirt:
        return recorded.owner
    machine_id = MACHINE_ID.read_text().strip() if MACHINE_ID.exists() else ""
    place = f"{machine_id} {socket.gethostname()} {state_directory.path.resolve()}"
    return f"{name}-{hashlib.sha256(place.encode(errors='surrogateescape')).hexdigest()[:32]}"
