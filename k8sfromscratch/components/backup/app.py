"""Takes a snapshot, stores it with the keys as one backup, and then deletes expired backups."""

import json
import shutil
from datetime import datetime
from pathlib import Path

from k8sfromscratch import __version__
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.components.backup import archive, etcd_tool
from k8sfromscratch.components.backup.archive import BackupError, Cipher, Manifest
from k8sfromscratch.components.backup.config import BackupFlags
from k8sfromscratch.components.backup.stores import S3, Bucket, Directory, Store
from k8sfromscratch.core.lifecycle.backups import name_backup, select_expired
from k8sfromscratch.core.lifecycle.keys import parse_key_set

ERRORS = (BackupError, etcd_tool.EtcdError, OSError, ValueError)


def back_up(flags: BackupFlags, now: datetime) -> str:
    """Returns the name of the new backup. A member without a quorum is no source: its old data would replace good
    backups. Raises `ERRORS`.
    """
    cipher = Cipher([archive.parse_recipient(text) for text in flags.recipients])
    manifest = Manifest(created=now, version=__version__, **json.loads(Path(flags.description_file).read_text()))
    name, store = name_backup(manifest.cluster, now, flags.node_name), _open_store(flags)
    access = etcd_tool.read_access(Path(flags.apiserver_unit))
    with temporary_folder() as folder:
        content = folder / "content"
        content.mkdir()
        endpoint = etcd_tool.find_healthy_member(access)["endpoint"]
        etcd_tool.save_snapshot(content / archive.SNAPSHOT, endpoint, access)
        for source, target in (
            (access.encryption_file, archive.ENCRYPTION),
            (flags.keys_file, archive.KEYS),
            (flags.cluster_file, archive.CLUSTER_FILE),
        ):
            if source:
                shutil.copyfile(source, content / target)
        try:
            parse_key_set((content / archive.KEYS).read_text())
        except ValueError as error:  # no restore would accept this backup, and it would replace a good one
            raise BackupError(f"{flags.keys_file} is damaged ({error}): deploy the cluster again") from error
        archive.write_backup(content, manifest, folder / name, cipher)
        store.put(name, folder / name)
    print(f"stored {name} in {flags.destination}")
    for expired in select_expired(store.list_sizes(), name, flags.keep):
        store.delete(expired)
        print(f"deleted {expired}")
    return name


def _open_store(flags: BackupFlags) -> Store:
    if not flags.destination.startswith(S3):
        return Directory(Path(flags.destination))
    return Bucket(
        flags.destination,
        endpoint=flags.s3_endpoint,
        region=flags.s3_region,
        credentials_file=flags.s3_credentials_file,
        ca_file=flags.s3_ca_file,
    )
