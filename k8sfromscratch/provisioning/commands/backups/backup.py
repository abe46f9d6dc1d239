"""`kfs cluster backup`: creates, lists, fetches, verifies and unpacks backups. `restore` has its own module."""

import argparse
import asyncio
import getpass
import logging
import os
import shutil
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from k8sfromscratch.components.backup import archive
from k8sfromscratch.core.lifecycle.backups import name_backup
from k8sfromscratch.provisioning.backups.opening import PASSPHRASE, converting_errors, open_backup, select_cipher
from k8sfromscratch.provisioning.backups.stored import list_bucket, report_stored
from k8sfromscratch.provisioning.backups.volume_archives import list_damaged_volumes, list_missing_volumes
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.sections.storage import Backups

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster

CREATE = "k8sfromscratch.tasks.backup"
STORED = "k8sfromscratch.tasks.stored_backups"


def ask_passphrase(backup: Path | None) -> dict[str, str]:
    """Returns the variable with the passphrase of this backup, or of a new one. Asks the user if it is needed."""
    with converting_errors():
        is_needed = backup is None or archive.has_passphrase(backup)
    passphrase = os.environ.get(PASSPHRASE, "")
    if is_needed and not passphrase and sys.stdin.isatty():
        passphrase = getpass.getpass("Passphrase of the backup: ")
        if backup is None and getpass.getpass("Repeat it: ") != passphrase:
            raise SpecError("the passphrases differ")
    return {PASSPHRASE: passphrase}


def create_key(arguments: argparse.Namespace) -> int:
    if arguments.identity.exists():
        raise SpecError(f"{arguments.identity} exists already, and backups may need it: choose another name")
    text, public_key = archive.create_identity()
    with archive.create_file(arguments.identity) as file:
        file.write(text.encode())
    print(f"Keep a copy of {arguments.identity} elsewhere: no backup opens without it. Public key:", file=sys.stderr)
    print(public_key)
    return 0


def create(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    recipients = arguments.recipient or (cluster.spec.backups.recipients if cluster.spec.backups else [])
    if not recipients:
        cluster.variables |= ask_passphrase(None)
    select_cipher(recipients, cluster.variables)
    cluster.require_machines()
    file = arguments.backup or Path(name_backup(cluster.name, datetime.now(UTC)))
    options = {name: getattr(arguments, name) for name in ("final", "volumes", "stop_pods")}
    try:
        return cluster.run_on_running(CREATE, file=file, recipients=recipients, **options)
    except KeyboardInterrupt:
        if arguments.stop_pods:
            print("A node may stay cordoned, and its pods stopped: run `kfs cluster apply`.", file=sys.stderr)
        raise


def require_backups(cluster: "ManagedCluster") -> Backups:
    setting: Backups | None = cluster.spec.select_backups(is_lab=not cluster.source.lists_own_machines)
    if setting:
        return setting
    raise SpecError(f"{cluster.source.path} schedules no backups: set `backups: true`")


def read_stored(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    setting = require_backups(cluster)
    if setting.is_bucket:
        print(*report_stored(list_bucket(setting.model_dump()), cluster.name, arguments.fetch, Path.cwd()), sep="\n")
        return 0
    cluster.require_machines()
    return cluster.run_on_running(STORED, fetch=arguments.fetch, directory=Path.cwd())


def verify(arguments: argparse.Namespace) -> int:
    from k8sfromscratch.provisioning.backups.verification import read_contents  # loads a whole apiserver

    logging.getLogger("k8sfromscratch").addHandler(logging.NullHandler())  # the report names unreadable objects
    with open_backup(arguments.backup, arguments.identity, ask_passphrase(arguments.backup)) as backup:
        contents = asyncio.run(read_contents(backup))
        manifest = backup.manifest
        has_file = (backup.folder / archive.CLUSTER_FILE).exists()
        volume_problems = list_missing_volumes(manifest) + list_damaged_volumes(backup.folder, manifest)
    problems = [f"the apiserver cannot read {name}" for name in contents.unreadable] + volume_problems
    if arguments.json:
        found = {"revision": backup.revision, "has_cluster_file": has_file, "problems": problems, **vars(contents)}
        selection.print_json({"succeeded": not problems, **manifest.model_dump(mode="json"), **found})
        return selection.FAILED if problems else 0
    print(f"Backup of the cluster {manifest.cluster}")
    print(
        f"Made: {manifest.created:%Y-%m-%d %H:%M:%S %Z}, by release {manifest.version}, at revision {backup.revision}"
    )
    print(f"Machines: {', '.join([*manifest.masters, *manifest.workers])}")
    print(f"Contains: snapshot, keys{', cluster file' if has_file else ''}\n")
    for resource, count in contents.objects.items():
        print(f"{count:>8}  {resource}")
    print("\nVolumes:" if manifest.volumes or manifest.copies else "\nThe contents of volumes are not included.")
    for volume in manifest.volumes.values():
        print(
            f"{volume.size_bytes / 2**20:>8.0f}  MiB of {volume.claim}{'' if volume.is_consistent else ', read while in use'}"
        )
    for copied in manifest.copies.values():
        if last := copied.last:
            place = f"on {last.holder}" if last.holder else "in the bucket"
            moment = f"{datetime.fromtimestamp(last.time_s, UTC):%Y-%m-%d %H:%M:%S} UTC"
            print(f"{last.used_bytes / 2**20:>8.0f}  MiB of {copied.claim} from {moment}, {place}")
    if problems:
        raise ProvisioningError("\n  ".join(("a restore of this backup would be incomplete:", *problems)))
    print("An apiserver has started with this backup, and has decrypted all Secrets.")
    return 0


def extract(arguments: argparse.Namespace) -> int:
    directory: Path = arguments.directory
    if directory.exists() and archive.list_files(directory):
        raise SpecError(f"{directory} already contains files of a backup: choose a new directory")
    with open_backup(arguments.backup, arguments.identity, ask_passphrase(arguments.backup)) as backup:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        for file in archive.list_files(backup.folder):
            with file.open("rb") as source, archive.create_file(directory / file.name) as output:
                shutil.copyfileobj(source, output)
            print(directory / file.name)
    return 0
