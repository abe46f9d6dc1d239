"""`kfs history TYPE/NAME`: prints earlier versions of an object, with the changed fields and their authors.

etcd keeps each version until the apiserver compacts it. The apiserver returns them in lists of an old revision, so the
user needs only the permission to list the objects:

    GET …/deployments?fieldSelector=metadata.name=web&resourceVersion=811&resourceVersionMatch=Exact

The answer contains the version that was valid at revision 811. Its own revision leads to the version before it.
The revision of a deletion comes from a watch of past events, or else from a search in such lists.

For a workload with a configuration history, the answer begins with the changed values of each rollout revision.

It can miss a short-lived object if the user lacks the permission to watch, or if the apiserver has dropped the event of
the deletion: after a restart, or after many changes of the same type. Most versions in etcd are those of Leases. Each
node adds about 6 versions in a minute, and `benchmarks/bench_history.py` measures about 1 kB on disk for each.
"""

import argparse
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import Any

from k8sfromscratch import command_options
from k8sfromscratch.api.errors import ApiError, Forbidden, Gone, NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import SECRETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client
from k8sfromscratch.components.controller_manager.decisions.workloads.config_history import (
    get_revision_resource,
    is_involved,
    read_template,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.pods.config_copies import CONFIG_RESOURCES, WORKLOADS, Source, read_copies
from k8sfromscratch.tools.explain.config_history import format_revisions
from k8sfromscratch.tools.explain.object_history import compare_versions, find_authors, find_time, format_briefly
from k8sfromscratch.tools.inspection.connection import Connection, with_connection

WITH_REVISIONS = {resource.group_resource for resource in WORKLOADS}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("target", metavar="TYPE/NAME", help="the object, such as deployment/web; it may be deleted")
    parser.add_argument(
        "--limit",
        type=command_options.parse_limit,
        default=20,
        help="number of changes, or -1 for all (default: %(default)s)",
    )
    command_options.add_namespace(parser)


@with_connection
async def run(connection: Connection, arguments: argparse.Namespace) -> int:
    resource, name, namespace = await connection.resolve(arguments.target)
    past = _Past(connection.client, resource, name, namespace)
    versions, is_complete = await past.read_versions(arguments.limit)
    if past.deleted_at:
        print(f"revision {past.deleted_at}  deleted")
    elif resource.group_resource in WITH_REVISIONS and is_involved({**versions[0], "kind": resource.kind}):
        print("\n".join(await _compare_revisions(connection.client, resource, versions[0])), end="\n\n")
    format_value = _hide if resource.group_resource == SECRETS.group_resource else format_briefly
    print("\n".join(format_history(versions, is_complete, format_value)))
    return 0


async def _compare_revisions(client: Client, resource: Resource, workload: Object) -> Iterable[str]:
    """Returns the lines about the ConfigMaps and Secrets of a workload's revisions. Reads them with the user's rights."""
    namespace, listed = objects.namespace(workload), get_revision_resource(resource)
    try:
        items = (await client.list(listed, namespace))["items"]
    except Forbidden as error:
        return [f"The rollout revisions are unknown: {error.message}"]
    revisions = [{**item, "kind": listed.kind} for item in items if objects.is_controlled_by(item, workload)]
    copies = {}
    for kind, name in {
        (source.kind, copy) for each in revisions for source, copy in read_copies(read_template(each)).items()
    }:
        with suppress(Forbidden, NotFound):
            copies[Source(kind, name)] = await client.get(CONFIG_RESOURCES[kind], name, namespace)
    return format_revisions(revisions, copies)


class _Past:
    """Reads an object at old revisions."""

    def __init__(self, client: Client, resource: Resource, name: str, namespace: str | None) -> None:
        self._client, self._resource, self._name, self._namespace = client, resource, name, namespace
        self.deleted_at = 0
        """The revision of the object's deletion, or 0 if it exists."""

    async def read_versions(self, limit: int) -> tuple[list[Object], bool]:
        """Returns up to `limit` + 1 versions, the latest first, and whether the oldest one is the object's creation.

        A limit of -1 returns all. Raises NotFound if etcd keeps no version of the object.
        """
        versions = [await self._find_latest()]
        while limit < 0 or len(versions) <= limit:
            try:
                earlier = await self._read(int(versions[-1]["metadata"]["resourceVersion"]) - 1)
            except Gone:
                return versions, False
            if earlier is None:
                return versions, True
            versions.append(earlier)
        return versions, False

    async def _read(self, revision: int) -> Object | None:
        """Returns the object at a revision, or None if it did not exist. Raises Gone if the revision is compacted."""
        listed = await self._client.list(
            self._resource,
            self._namespace,
            field_selector=f"metadata.name={self._name}",
            resource_version=str(revision),
            is_exact=True,
        )
        return listed["items"][0] if listed["items"] else None

    async def _find_latest(self) -> Object:
        """Returns the present object, or the last version of a deleted one. Raises NotFound."""
        try:
            return await self._client.get(self._resource, self._name, self._namespace)
        except NotFound as error:
            with suppress(ApiError):  # the user may not watch, or etcd has compacted the last version
                self.deleted_at = await self._find_deletion_event()
                if self.deleted_at and (last := await self._read(self.deleted_at - 1)):
                    return last
            listed = await self._client.list(self._resource, self._namespace, limit=1)
            last = await self._find_deleted(int(listed["metadata"]["resourceVersion"]))
            if last is None:
                raise error
            return last

    async def _find_deletion_event(self, after: int = 1) -> int:
        """Returns the revision of the last deletion among the events that the apiserver keeps, or 0. Raises ApiError."""
        events = self._client.watch(
            self._resource,
            self._namespace,
            resource_version=str(after),
            field_selector=f"metadata.name={self._name}",
            timeout_s=1,
        )
        try:
            deleted = [event.object async for event in events if event.type == "DELETED"]
        except Gone as error:
            # "too old resource version: 1 (811)" names the oldest revision from which a watch can start.
            oldest = re.search(r"\((\d+)\)$", error.message)
            return await self._find_deletion_event(int(oldest[1])) if oldest and after == 1 < int(oldest[1]) else 0
        return int(deleted[-1]["metadata"]["resourceVersion"]) if deleted else 0

    async def _find_deleted(self, now: int) -> Object | None:
        """Searches a revision at which the object existed, in steps that double. They can skip a short lifetime.

        invariant: the object does not exist at `absent`, and `compacted` cannot be read.
        """
        absent, compacted, step = now, 0, 1
        while absent - compacted > 1:
            revision = max(absent - step, compacted + 1)
            try:
                version = await self._read(revision)
            except Gone:
                compacted, step = revision, max((absent - revision) // 2, 1)
                continue
            if version is not None:
                return await self._find_last_version(version, revision, absent)
            absent, step = revision, step * 2
        return None

    async def _find_last_version(self, version: Object, present: int, absent: int) -> Object:
        """Returns the last version before the deletion, which is between two revisions."""
        while absent - present > 1:
            middle = (absent + present) // 2
            found = await self._read(middle)
            if found is None:
                absent = middle
            else:
                version, present = found, middle
        self.deleted_at = absent
        return version


def _hide(value: object) -> str:
    """Formats the values of Secrets. Their annotations can contain passwords too."""
    return "***"


def format_history(
    versions: Sequence[Object], is_complete: bool, format_value: Callable[[Any], str] = format_briefly
) -> Iterator[str]:
    """Yields the lines of the answer. `versions` begin with the latest one."""
    for new, old in pairwise(versions):
        changes = compare_versions(old, new)
        yield _head(new, find_time(old, new, changes), ", ".join(find_authors(old, new, changes)))
        for change in changes:
            yield f"  {change.format(format_value)}"
    first = versions[-1]
    if is_complete:
        yield _head(first, find_time(None, first, ()), ", ".join(find_authors(None, first, ())))
        yield "  created"
    else:
        yield f"revision {first['metadata']['resourceVersion']}: etcd keeps no earlier version, or --limit hides them"


def _head(obj: Object, time: str, authors: str) -> str:
    return "  ".join(part for part in (f"revision {obj['metadata']['resourceVersion']}", time, authors) if part)
