"""Starts a store and an apiserver from a backup in this process, and reports which objects they can read.

The apiserver has no port, and no controllers or nodes run. The backup's cluster is therefore not affected.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

import orjson

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.apiserver.services.allocation import Ranges, parse_networks
from k8sfromscratch.components.apiserver.store.keys import ROOT
from k8sfromscratch.components.backup.archive import ENCRYPTION, SNAPSHOT
from k8sfromscratch.components.etcd.disk.lmdb_backend import Identity
from k8sfromscratch.components.etcd.engine.group import ALONE
from k8sfromscratch.components.etcd.in_process.durable import DurableStorage
from k8sfromscratch.components.etcd.restore import NewMember, restore
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.protocols.etcd.types import RangeOp
from k8sfromscratch.provisioning.backups.opening import Backup
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.storage.interface import Storage

DEFINITIONS = "apiextensions.k8s.io/customresourcedefinitions"
SHARED = ("namespaces", "nodes", "persistentvolumes")


@dataclass(frozen=True)
class Contents:
    objects: dict[str, int]
    """The number of objects of each resource that has any, such as `deployments.apps`."""
    unreadable: list[str]
    """Resource, namespace and name of objects that the apiserver cannot decrypt or decode."""


async def read_contents(backup: Backup) -> Contents:
    """Raises ProvisioningError, SnapshotError, OSError."""
    async with _serving(backup) as (server, storage):
        return await _count(server, storage, backup.revision)


async def read_namespace(backup: Backup, namespace: str) -> dict[str, list[Object]]:
    """Returns its objects, and all of `SHARED`, by resource. It has the errors of `read_contents`."""
    found: dict[str, list[Object]] = {}
    async with _serving(backup) as (server, storage):
        for served in server.catalog:
            resource = served.stored
            if served.custom is None and (resource.namespaced or resource.group_resource in SHARED):
                entries = served.cache.entries(namespace if resource.namespaced else None)
                kind = {"apiVersion": resource.api_version, "kind": resource.kind}
                found[resource.group_resource] = [{**entry.shared(), **kind} for entry in entries]
        for resource_name, directory in _list_custom_directories(server).items():
            prefix = ROOT + f"{directory}/{namespace}".encode()
            result = await storage.range(RangeOp(prefix + b"/", prefix + b"0"))
            found[resource_name] = [orjson.loads(kv.value) for kv in result.kvs]
    return found


@asynccontextmanager
async def _serving(backup: Backup) -> AsyncIterator[tuple[ApiServer, Storage]]:
    env = Env()
    data = backup.folder / "verified"
    encryption = backup.folder / ENCRYPTION
    member = NewMember(Identity(ALONE.cluster_id, ALONE.member_id), ALONE.first_members)
    restore(backup.folder / SNAPSHOT, data, member)
    storage = await DurableStorage.open(data, env)
    try:
        try:
            server = embedded(
                storage,
                env,
                signing_key=pki.make_key(),
                ranges=Ranges(parse_networks(backup.manifest.settings["service_cidr"].split(","))),
                encryption_provider_config=str(encryption) if encryption.exists() else "",
                advertises=False,
            )
        except (ConfigurationError, StartError) as error:
            raise ProvisioningError(
                f"{ENCRYPTION} of the backup cannot be used: {error}", code=Code.BACKUP_UNUSABLE
            ) from error
        try:
            await server.start()
            yield server, storage
        finally:
            await server.stop()
    finally:
        await storage.close()


async def _count(server: ApiServer, storage: Storage, revision: int) -> Contents:
    """Counts at the snapshot's revision, because the apiserver has since created the default objects that it missed.
    Reading custom resources through the API could need the cluster's conversion webhooks.
    """
    built_in = {served.stored.group_resource: served for served in server.catalog if served.custom is None}
    directories = {resource: served.directory for resource, served in built_in.items()}
    directories |= _list_custom_directories(server)
    objects = {}
    for resource, directory in sorted(directories.items()):
        prefix = ROOT + directory.encode()
        result = await storage.range(RangeOp(prefix + b"/", prefix + b"0", revision=revision, count_only=True))
        if result.count:
            objects[resource] = result.count
    unreadable = (f"{resource} {key}" for resource, served in built_in.items() for key in served.cache.unreadable)
    return Contents(objects, sorted(unreadable))


def _list_custom_directories(server: ApiServer) -> dict[str, str]:
    specs = (spec_of(entry.shared()) for entry in server.catalog.caches[DEFINITIONS].entries(None))
    return {
        f"{spec['names']['plural']}.{spec['group']}": f"{spec['group']}/{spec['names']['plural']}" for spec in specs
    }
