"""Client for the Kubernetes API: verbs on resources, over any transport.

Errors are `api.errors.ApiError` (the server returned a Status) or `TransportError` (the result is unknown). The client
repeats a request only if the server demands it (429 or 503 with Retry-After), and a read also if no connection was
possible. The caller handles all other errors.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import nullcontext
from typing import TYPE_CHECKING, Any, Literal
from urllib.parse import quote

import orjson

from k8sfromscratch.api import shapes
from k8sfromscratch.api.encoding.managed_fields_cut import decode_trimmed
from k8sfromscratch.api.errors import BadRequest, Gone
from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client.answers import decode_error, decode_event, decode_object, split_lines
from k8sfromscratch.client.read_count import count_read
from k8sfromscratch.client.transport import NotConnected, Query, Reply, Transport, TransportError
from k8sfromscratch.common.records import record
from k8sfromscratch.core.backoff import backoff_s

if TYPE_CHECKING:
    from k8sfromscratch.client.request_slots import RequestSlots

PatchType = Literal["merge", "strategic", "json", "apply"]

PAGE_SIZE = 500
"""Objects in each page of a list. client-go uses the same value."""
TRIES_MAX = 5
"""Maximum number of attempts for a request."""
RECONNECT_FIRST_S = 0.2
"""Doubled after each attempt. The attempts take 3 s in total, which is enough for a restart of the server."""
RECONNECT_MAX_S = 1.6
FIRST_CONTACT_TRIES_MAX = 16
"""Until the first response, the delay is not doubled. After a boot, the apiserver starts at the same time as its clients.
These attempts take 3 s too.
"""
RETRY_AFTER_MAX_S = 10.0

_METADATA = "application/json;as={};g=meta.k8s.io;v=v1,application/json"
"""Errors have no metadata, so the client accepts plain JSON, too."""

_PATCH_TYPES: dict[str, str] = {
    "merge": "application/merge-patch+json",
    "strategic": "application/strategic-merge-patch+json",
    "json": "application/json-patch+json",
    "apply": "application/apply-patch+yaml",
}


@record
class WatchEvent:
    """Event of a watch. `type` is ADDED, MODIFIED, DELETED or BOOKMARK."""

    type: str
    object: Object


class Client:
    """Client for all resources of an apiserver. If `is_metadata_only`, the objects are PartialObjectMetadata.

    `slots` limits the concurrent requests. They wait before the transport, so that a leader's fence sees them last.
    """

    def __init__(
        self,
        transport: Transport,
        *,
        user_agent: str = "kfs",
        is_metadata_only: bool = False,
        slots: "RequestSlots | None" = None,
    ) -> None:
        self._transport, self._slots = transport, slots
        self._is_metadata_only, self._has_response = is_metadata_only, False
        accept = _METADATA.format("PartialObjectMetadata") if is_metadata_only else "application/json"
        self._headers = {"Accept": accept, "User-Agent": user_agent}
        self._list_headers = self._headers
        if is_metadata_only:
            self._list_headers = {**self._headers, "Accept": _METADATA.format("PartialObjectMetadataList")}

    @property
    def transport(self) -> Transport:
        return self._transport

    def for_metadata(self) -> "Client":
        """Returns a client with the same connection that reads only the metadata of objects."""
        return Client(self._transport, user_agent=self._headers["User-Agent"], is_metadata_only=True, slots=self._slots)

    def with_own_slots(self, count: int | None = None) -> "Client":
        """Returns a client whose requests do not wait for those of this one. By default, it has as many slots."""
        client = self.through(lambda transport: transport)
        if count is not None and self._slots is not None:
            client._slots = type(self._slots)(count)
        return client

    def through(self, wrap: Callable[[Transport], Transport]) -> "Client":
        """Returns a client with the same headers that sends its requests through `wrap(transport)`.

        It has its own slots, so that a leader's writes do not delay the renewal of its lease.
        """
        user_agent, is_metadata_only = self._headers["User-Agent"], self._is_metadata_only
        slots = None if self._slots is None else self._slots.create_separate()
        return Client(wrap(self._transport), user_agent=user_agent, is_metadata_only=is_metadata_only, slots=slots)

    async def get(
        self,
        res: Resource,
        name: str,
        namespace: str | None = None,
        *,
        subresource: str | None = None,
        resource_version: str | None = None,
    ) -> Object:
        query = [("resourceVersion", resource_version)] if resource_version is not None else []
        return await self._call("GET", _path(res, namespace, name, subresource), query, shape=shapes.OBJECT)

    async def list(
        self,
        res: Resource,
        namespace: str | None = None,
        *,
        label_selector: str = "",
        field_selector: str = "",
        resource_version: str | None = None,
        is_exact: bool = False,
        limit: int | None = None,
        transform: Callable[[Object], Object] | None = None,
    ) -> Object:
        """Returns the complete List. With `limit`, returns one page; `metadata.continue` is set if there are more.

        With `is_exact`, returns the objects as they were at `resource_version`. Raises Gone if it is too old.
        `transform` replaces each item when its page arrives, so that a large list never needs its full memory.
        """
        base = _selectors(label_selector, field_selector)
        first = base if resource_version is None else [*base, ("resourceVersion", resource_version)]
        if is_exact:
            first = [*first, ("resourceVersionMatch", "Exact")]

        async def read_page(query: Query) -> Object:
            page = await self._call("GET", _path(res, namespace), query, headers=self._list_headers, shape=shapes.LIST)
            items = page.get("items") or []
            return page | {"items": items if transform is None else [*map(transform, items)]}

        result = page = await read_page([*first, ("limit", str(limit or PAGE_SIZE))])
        if limit is not None:
            return result
        while token := page["metadata"].get("continue"):
            try:
                page = await read_page([*base, ("limit", str(PAGE_SIZE)), ("continue", token)])
            except Gone:  # the snapshot of the pages has expired. client-go's pager also lists everything at once then.
                return await read_page(base)
            if page["metadata"].get("continue") == token:
                raise TransportError(f"the server repeats a page of the list of {res.group_resource}")
            result["items"] += page["items"]
            result["metadata"] = page["metadata"]
        return result

    async def create(
        self,
        res: Resource,
        obj: Object,
        *,
        namespace: str | None = None,
        name: str | None = None,
        subresource: str | None = None,
        dry_run: bool = False,
    ) -> Object:
        namespace = namespace if namespace is not None else metadata_of(obj).get("namespace")
        return await self._call(
            "POST", _path(res, namespace, name, subresource), [("dryRun", "All")] if dry_run else [], orjson.dumps(obj)
        )

    async def update(self, res: Resource, obj: Object, *, subresource: str | None = None) -> Object:
        meta = obj["metadata"]
        return await self._call(
            "PUT",
            _path(res, meta.get("namespace"), meta["name"], subresource),
            [],
            orjson.dumps(obj),
            shape=shapes.OBJECT,
        )

    async def patch(
        self,
        res: Resource,
        name: str,
        patch: Object | Sequence[Any],
        namespace: str | None = None,
        *,
        patch_type: PatchType = "merge",
        subresource: str | None = None,
        field_manager: str | None = None,
        force: bool = False,
        is_strict: bool = False,
    ) -> Object:
        """Patches an object. With `is_strict`, the apiserver rejects unknown fields instead of dropping them."""
        query = [("fieldManager", field_manager)] if field_manager else []
        if is_strict:
            query.append(("fieldValidation", "Strict"))
        if force:
            query.append(("force", "true"))
        return await self._call(
            "PATCH",
            _path(res, namespace, name, subresource),
            query,
            orjson.dumps(patch),
            _PATCH_TYPES[patch_type],
            shape=shapes.OBJECT,
        )

    async def apply(
        self, res: Resource, obj: Object, *, field_manager: str, force: bool = False, subresource: str | None = None
    ) -> Object:
        """Applies an object (server-side apply). Creates the object if it does not exist.

        `obj` contains only the fields that `field_manager` wants to own. Raises Conflict if another manager owns one of
        them.
        """
        meta = obj["metadata"]
        return await self.patch(
            res,
            meta["name"],
            obj,
            meta.get("namespace"),
            patch_type="apply",
            subresource=subresource,
            field_manager=field_manager,
            force=force,
        )

    async def delete(
        self,
        res: Resource,
        name: str,
        namespace: str | None = None,
        *,
        uid: str | None = None,
        resource_version: str | None = None,
        grace_period_s: int | None = None,
        propagation_policy: str | None = None,
    ) -> Object:
        """Returns the server's response: the object if it is only marked for deletion, or a Status if it is deleted."""
        body = _delete_options(uid, resource_version, grace_period_s, propagation_policy)
        return await self._call("DELETE", _path(res, namespace, name), [], body)

    async def delete_collection(
        self,
        res: Resource,
        namespace: str | None = None,
        *,
        label_selector: str = "",
        field_selector: str = "",
        grace_period_s: int | None = None,
        propagation_policy: str | None = None,
    ) -> Object:
        body = _delete_options(None, None, grace_period_s, propagation_policy)
        selectors = _selectors(label_selector, field_selector)
        return await self._call("DELETE", _path(res, namespace), selectors, body, headers=self._list_headers)

    async def watch(
        self,
        res: Resource,
        namespace: str | None = None,
        *,
        resource_version: str,
        label_selector: str = "",
        field_selector: str = "",
        timeout_s: int | None = None,
        bookmarks: bool = True,
        needs_managed_fields: bool = True,
    ) -> AsyncGenerator[WatchEvent, None]:
        """Yields events until the server ends the stream. Raises the ApiError of an ERROR event. After Gone, the caller
        must list again. Without `needs_managed_fields`, the objects may lack them.
        """
        query = [("watch", "true"), ("resourceVersion", resource_version), *_selectors(label_selector, field_selector)]
        if timeout_s is not None:
            query.append(("timeoutSeconds", str(timeout_s)))
        if bookmarks:
            query.append(("allowWatchBookmarks", "true"))
        async with self._transport.stream("GET", _path(res, namespace), query=query, headers=self._headers) as reply:
            if reply.status != 200:
                raise decode_error(reply.status, b"".join([chunk async for chunk in reply.chunks]))
            async for line in split_lines(reply.chunks):
                yield WatchEvent(*decode_event(line, orjson.loads if needs_managed_fields else decode_trimmed))

    async def get_document(
        self, path: str, shape: shapes.Shape = dict, *, query: Query = (), headers: Mapping[str, str] | None = None
    ) -> Object:
        """Reads a JSON object that is not a resource, such as a discovery document, without retries."""
        count_read()
        reply = await self.raw("GET", path, query=query, headers=headers)
        if reply.status != 200:
            raise decode_error(reply.status, reply.body)
        return decode_object(reply.body, shape)

    async def raw(
        self, method: str, path: str, *, query: Query = (), headers: Mapping[str, str] | None = None, body: bytes = b""
    ) -> Reply:
        """Sends one request without retries and returns the reply unchanged."""
        return await self._transport.request(
            method, path, query=query, headers={**self._headers, **(headers or {})}, body=body
        )

    async def stream_lines(self, path: str, *, query: Query = ()) -> AsyncGenerator[bytes, None]:
        """Yields the lines of a text, such as a log, as they arrive. Raises ApiError or TransportError."""
        async with self._transport.stream("GET", path, query=query, headers=self._headers) as reply:
            if reply.status != 200:
                raise decode_error(reply.status, b"".join([chunk async for chunk in reply.chunks]))
            rest = b""
            async for chunk in reply.chunks:
                *lines, rest = (rest + chunk).split(b"\n")
                for line in lines:
                    yield line
            if rest:
                yield rest

    async def close(self) -> None:
        await self._transport.close()

    async def _call(
        self,
        method: str,
        path: str,
        query: Query,
        body: bytes = b"",
        content_type: str = "application/json",
        headers: Mapping[str, str] | None = None,
        shape: shapes.Shape = dict,
    ) -> Object:
        headers = headers or self._headers
        if body:
            headers = {**headers, "Content-Type": content_type}
        if method == "GET":
            count_read()
        attempt = first_contacts = 1
        while True:
            try:
                async with self._slots or nullcontext():
                    reply = await self._transport.request(method, path, query=query, headers=headers, body=body)
            except NotConnected:
                if method != "GET" or attempt == TRIES_MAX or first_contacts == FIRST_CONTACT_TRIES_MAX:
                    raise
                await asyncio.sleep(backoff_s(RECONNECT_FIRST_S, RECONNECT_MAX_S, doublings=attempt - 1))
                if self._has_response:
                    attempt += 1
                else:
                    first_contacts += 1
                continue
            self._has_response = True
            if reply.status < 300:
                return decode_object(reply.body, shape)
            retry_after = reply.headers.get("retry-after", "")
            if reply.status in (429, 503) and retry_after.isdecimal() and attempt < TRIES_MAX:
                await asyncio.sleep(min(float(retry_after), RETRY_AFTER_MAX_S))
                attempt += 1
                continue
            raise decode_error(reply.status, reply.body)


def _path(res: Resource, namespace: str | None = None, name: str | None = None, subresource: str | None = None) -> str:
    for part in (namespace, name):
        if part is not None and ("/" in part or part in (".", "..")):
            raise BadRequest(f'invalid resource name "{part}": may not be "." or ".." or contain "/"')
    return quote(res.path(namespace or None, name, subresource), safe="/:@!$&'()*+,;=~-._")


def _selectors(label_selector: str, field_selector: str) -> list[tuple[str, str]]:
    return [
        (name, text) for name, text in (("labelSelector", label_selector), ("fieldSelector", field_selector)) if text
    ]


def _delete_options(
    uid: str | None, resource_version: str | None, grace_period_s: int | None, propagation_policy: str | None
) -> bytes:
    options: Object = {"kind": "DeleteOptions", "apiVersion": "v1"}
    preconditions = {
        key: value for key, value in (("uid", uid), ("resourceVersion", resource_version)) if value is not None
    }
    if preconditions:
        options["preconditions"] = preconditions
    if grace_period_s is not None:
        options["gracePeriodSeconds"] = grace_period_s
    if propagation_policy is not None:
        options["propagationPolicy"] = propagation_policy
    return orjson.dumps(options)
