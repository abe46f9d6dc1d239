"""Makes one backup: the copies of the volumes, and then a snapshot of etcd that refers to them. Deletes expired ones.

The masters take turns with a Lease, so only the first one of each run copies the volumes.
"""

import asyncio
import json
import shutil
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

from k8sfromscratch import __version__
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import key_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUMES
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import KubeconfigError, client_from_kubeconfig
from k8sfromscratch.client.leader_election import LeaderElector, LostLease
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.components.backup import archive, etcd_tool, expiry
from k8sfromscratch.components.backup.archive import Cipher, CopiedVolume, Manifest
from k8sfromscratch.components.backup.config import BackupFlags
from k8sfromscratch.components.backup.decisions.groups import name_claim
from k8sfromscratch.components.backup.destinations import Destinations
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.components.backup.stores import open_store
from k8sfromscratch.components.backup.volumes import VolumeCopies, list_volumes
from k8sfromscratch.core.lifecycle.backups import list_times, name_backup, select_expired
from k8sfromscratch.core.lifecycle.keys import parse_key_set
from k8sfromscratch.core.lifecycle.volume_copies import read_copy

ERRORS = (BackupError, etcd_tool.EtcdError, OSError, ValueError)
LEASE = "kfs-backup"
LEASE_S = 120.0
"""A backup outlasts a restart of the apiserver."""


def back_up(flags: BackupFlags, read_time: Callable[[], datetime]) -> str:
    """Returns the name of the new backup. Raises `ERRORS`, also after it has stored a backup that lacks something."""
    backup = _Backup(flags, read_time)
    if flags.kubeconfig:
        try:
            asyncio.run(backup.store_with_volumes())
        except (ApiError, TransportError, KubeconfigError, LostLease) as error:
            backup.problems.append(f"the volumes were not copied, because the API has failed ({error})")
    name = backup.name or backup.store({})
    if backup.problems:
        raise BackupError("; ".join(dict.fromkeys(backup.problems)))
    return name


class _Backup:
    def __init__(self, flags: BackupFlags, read_time: Callable[[], datetime]) -> None:
        self._flags = flags
        self._read_time = read_time
        self._began_s = read_time().timestamp()
        self._cipher = Cipher([archive.parse_recipient(text) for text in flags.recipients])
        self._description = json.loads(Path(flags.description_file).read_text())
        self._keys_text = Path(flags.keys_file).read_text()
        try:
            keys = parse_key_set(self._keys_text)
        except ValueError as error:  # no restore would accept this backup, and it would replace a good one
            raise BackupError(f"{flags.keys_file} is damaged ({error}): deploy the cluster again") from error
        machines = self._description["masters"], self._description["workers"]
        self._destinations = Destinations.find(flags, keys.files, *machines) if flags.kubeconfig else None
        self._stored_names: set[str] = set()
        self.name = ""
        self.problems: list[str] = []

    async def store_with_volumes(self) -> None:
        client = client_from_kubeconfig(self._flags.kubeconfig, user_agent="kfs-backup")
        try:
            await list_volumes(client)  # without the API, the elector would wait forever
            elector = LeaderElector(
                client,
                Env(),
                LEASE,
                identity=self._flags.node_name,
                lease_duration_s=LEASE_S,
                renew_deadline_s=LEASE_S * 3 / 4,
            )
            await elector.run(self._store_as_leader)
        finally:
            await client.close()

    async def _store_as_leader(self, client: Client) -> None:
        destinations = self._destinations
        assert destinations is not None
        copies = VolumeCopies(client, destinations, self._began_s)
        await copies.copy_all()
        volumes = {key_of(volume): volume for volume in await list_volumes(client)}
        copied = {name: CopiedVolume(claim=name_claim(each), last=read_copy(each)) for name, each in volumes.items()}
        await asyncio.to_thread(self.store, copied)
        backups_s = list_times(self._stored_names, self._description["cluster"])
        for name in copies.changed.keys() & volumes.keys():
            arguments = (destinations, copies.changed[name], name, copied[name].last, backups_s, name in copies.failed)
            if problem := await asyncio.to_thread(expiry.maintain, *arguments):
                await copies.record(volumes[name], None, problem)
        existing = {key_of(volume): read_copy(volume) for volume in (await client.list(PERSISTENT_VOLUMES))["items"]}
        abandoned = expiry.delete_abandoned(destinations, existing, min(backups_s))
        self.problems += [*copies.problems, *await asyncio.to_thread(list, abandoned)]

    def store(self, copies: dict[str, CopiedVolume]) -> str:
        """A member without a quorum is no source: its old data would replace good backups."""
        flags = self._flags
        manifest = Manifest(created=self._read_time(), version=__version__, copies=copies, **self._description)
        name = name_backup(manifest.cluster, manifest.created, flags.node_name)
        access = etcd_tool.read_access(Path(flags.apiserver_unit))
        with temporary_folder() as folder:
            content = folder / "content"
            content.mkdir()
            endpoint = etcd_tool.find_healthy_member(access)["endpoint"]
            etcd_tool.save_snapshot(content / archive.SNAPSHOT, endpoint, access)
            (content / archive.KEYS).write_text(self._keys_text)
            for source, target in (
                (access.encryption_file, archive.ENCRYPTION),
                (flags.cluster_file, archive.CLUSTER_FILE),
            ):
                if source:
                    shutil.copyfile(source, content / target)
            archive.write_backup(content, manifest, folder / name, self._cipher)
            self._send_to_worker(name, folder / name)
            self._store_here(name, folder / name)
        self.name = name
        return name

    def _store_here(self, name: str, file: Path) -> None:
        flags = self._flags
        store = open_store(flags)
        store.put(name, file)
        print(f"stored {name} in {flags.destination}")
        names = {*store.list_sizes()}
        expired = select_expired(names, name, flags.keep, flags.keep_daily)
        for old in expired:
            store.delete(old)
            print(f"deleted {old}")
        statuses = self._destinations.statuses.values() if self._destinations else ()
        self._stored_names = names.union(*(status.files for status in statuses)) - {*expired}

    def _send_to_worker(self, name: str, file: Path) -> None:
        """The backup of the only master must outlive it."""
        flags = self._flags
        destinations = self._destinations
        if (
            not destinations
            or not flags.use_workers
            or len(self._description["masters"]) > 1
            or len(destinations.agents) == 1
        ):
            return
        statuses = {other: status for other, status in destinations.statuses.items() if other != flags.node_name}
        try:
            if not statuses:
                raise BackupError(next(iter(destinations.errors.values())))
            earlier = max(statuses, key=lambda other: max(statuses[other].files, default=""))
            holder = destinations.select(flags.node_name, earlier)
            if holder.name == flags.node_name:
                raise BackupError("the disks of the workers are full")
            holder.put_file(name, file)
            print(f"stored {name} on {holder.name}")
            names = {name}.union(*(status.files for status in destinations.statuses.values()))
            for old in select_expired(names, name, flags.keep, flags.keep_daily):
                for other in (other for other, status in statuses.items() if old in status.files):
                    destinations.agents[other].delete_file(old)
        except BackupError as error:
            self.problems.append(f"no other machine has this backup: {error}")
