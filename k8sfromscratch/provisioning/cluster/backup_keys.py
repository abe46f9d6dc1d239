"""The private keys that open backups. They lie outside of the clusters' state directories, so no command deletes them.

All functions raise OSError.
"""

from pathlib import Path

from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.permissions import ensure_private_directory, write_private

IDENTITY = "backup-identity.secret"
"""The key of a cluster whose file names no recipient. It is one of the cluster's keys, so another control host gets it."""


def list_keys() -> list[Path]:
    return sorted(paths.BACKUP_KEYS_DIR.glob("*.key"))


def create_identity() -> str:
    from k8sfromscratch.components.backup import archive  # few runs need its library

    return archive.create_identity()[0]


def read_recipient(identity: str) -> str:
    """Returns the public key from the comment in a result of `create_identity`."""
    return identity.partition("\n")[0].rpartition(" ")[2]


def locate_key(cluster: str, identity: str) -> Path:
    return paths.BACKUP_KEYS_DIR / f"{cluster}-{read_recipient(identity)[-8:]}.key"


def keep_key(cluster: str, identity: str) -> Path:
    file = locate_key(cluster, identity)
    ensure_private_directory(file.parent)
    write_private(file, identity)
    return file
