"""Reads from the apiserver which resources it serves, including those of CustomResourceDefinitions."""

from typing import Any, TypeAlias

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.shapes import API_GROUP, API_RESOURCE_LIST
from k8sfromscratch.client import Client, TransportError
from k8sfromscratch.client.resources import read_versions
from k8sfromscratch.common.records import record

Document: TypeAlias = dict[str, Any]


@record
class Discovered:
    """The resources that the apiserver serves."""

    resources: tuple[Resource, ...]
    """Resources in the preferred version of their group, or in another version if the preferred one lacks them. No
    subresources.
    """
    failed: tuple[str, ...]
    """Group versions that could not be read, each with its error. Their resources are unknown."""


async def discover(client: Client) -> Discovered:
    """Reads all groups. Raises ApiError or TransportError if even the list of groups cannot be read."""
    resources: dict[str, Resource] = {}
    failed: list[str] = []
    for group_version, found, is_stale in await read_versions(client):
        try:
            current = await _read_version(client, group_version) if is_stale else found
        except (ApiError, TransportError) as error:
            failed.append(f"{group_version}: {error}")
            continue
        for resource in current:
            if resource.kind:  # otherwise it only has subresources
                resources.setdefault(resource.group_resource, resource)
    return Discovered(tuple(resources.values()), tuple(failed))


async def _read_version(client: Client, group_version: str) -> tuple[Resource, ...]:
    entries = (await client.get_document(f"/apis/{group_version}", API_RESOURCE_LIST)).get("resources") or ()
    return tuple(_build_resource(group_version, entry) for entry in entries if "/" not in entry["name"])


async def find_by_kind(client: Client, group: str, kind: str) -> Resource | None:
    """Returns the resource of a kind, in the preferred version of its group if that contains it, or None.

    Raises ApiError or TransportError.
    """
    built_in = next(
        (each for each in RESOURCES if (each.group, each.kind) == (group, kind) and "get" in each.verbs), None
    )
    if built_in is not None:
        return built_in
    try:
        versions = _preferred_first(await client.get_document(f"/apis/{group}", API_GROUP)) if group else []
        for version in versions:
            for resource in await _read_version(client, version["groupVersion"]):
                if resource.kind == kind:
                    return resource
    except NotFound:
        pass  # no longer served
    return None


def _preferred_first(group: Document) -> list[Document]:
    preferred = (group.get("preferredVersion") or {}).get("version")
    return sorted(group.get("versions") or (), key=lambda version: version["version"] != preferred)


def _build_resource(group_version: str, entry: Document) -> Resource:
    group, _, version = group_version.rpartition("/")
    return Resource(
        group=entry.get("group") or group,
        version=entry.get("version") or version,
        kind=entry.get("kind") or "",
        plural=entry["name"],
        namespaced=bool(entry.get("namespaced")),
        singular=entry.get("singularName") or "",
        short_names=tuple(entry.get("shortNames") or ()),
        verbs=tuple(entry.get("verbs") or ()),
    )
