"""Keeps the files of a cluster on this host from its other users. A file is private unless it is declared public.

The machines' disks contain the administrator's credentials, and logs contain whatever a failed command has printed.
Each run also repairs files that a copy has left readable. The disks and seeds of virtual machines
are not here: libvirt creates them with mode 600, and lends them to QEMU's user while the machine runs.
"""

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.permissions import ensure_private_directory, make_private

PUBLIC = ("record.json", "shared")
"""Entries of the lab's directory that keep their mode. `kfs image` reads the record, and users share files with pods."""


def protect_lab(state_directory: StateDirectory) -> None:
    """Makes the lab's files private. Call it before the first machine or log is created."""
    state_directory.create_for_lab()
    for name in ("machines", "logs"):
        ensure_private_directory(state_directory.path / name)
    make_private(path for path in state_directory.path.iterdir() if not path.name.startswith(PUBLIC))
    for pattern in ("machines/*.console", "machines/*/disk.img", "logs/*"):
        make_private(state_directory.path.glob(pattern))
