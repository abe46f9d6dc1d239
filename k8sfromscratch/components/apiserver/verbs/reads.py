"""GET and LIST. The responses consist of the encoded objects in the watch cache.

The parameter resourceVersion defines the required revision (KEP-2340):

    not set    the latest revision. Waits until the cache has it.
    "0"        any cached revision
    N          N or later, or exactly N with resourceVersionMatch=Exact

Continued lists and lists with Exact are read from the store, which keeps old revisions until they are compacted.

A list takes a `Snapshot`, and reserves its memory. `requests.lists` encodes it while the client reads.
"""

import base64
import binascii
from collections.abc import Sequence
from functools import partial

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.encoding.protobuf_encode import encode_envelope
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import read_int64
from k8sfromscratch.common.bounded_cache import shrink
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.component_base.long_work import map_sized, run_sized
from k8sfromscratch.components.apiserver.requests import responses
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.lists import ListEncoder
from k8sfromscratch.components.apiserver.requests.negotiation import PROTOBUF
from k8sfromscratch.components.apiserver.requests.selection import Selection, parse_selection
from k8sfromscratch.components.apiserver.requests.transforms import Transformer, check_form
from k8sfromscratch.components.apiserver.store.conversion import convert_json, encode_protobuf
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.snapshot import REFERENCE_BYTES, SLOT_BYTES, Snapshot
from k8sfromscratch.storage.interface import Compacted, FutureRevision, StorageError

_PRESENT = -1
"""The revision in tokens that continue an expired list. The next page has the objects that exist at that time."""
_EXPIRED = (
    "The provided continue parameter is too old to display a consistent list result. You can start a new list without"
    " the continue parameter, or use the continue token in this response to retrieve the remainder of the results."
    " Continuing with the provided token results in an inconsistent list - objects that were created, modified, or"
    " deleted between the time the first chunk was returned and now may show up in the list."
)
_STORE_PAGE = 500
_LIMIT_MAX = 100_000
"""With a selector, one page can need many reads. This limits the objects in one response."""


class Reads:
    def __init__(self, feed: Feed, transformer: Transformer) -> None:
        self._feed = feed
        self._transformer = transformer

    async def get(self, call: Call) -> Response:
        revision = parse_revision(call.request.arg("resourceVersion"))
        if revision is None:
            await self._feed.caught_up()
        elif revision:
            await self._feed.reach(revision)
        entry = call.objects.get_entry()
        if call.served.conversion is not None:
            (entry,) = await call.served.convert_entries([entry])
        return await self.respond(call, entry)

    async def respond(self, call: Call, entry: Entry, status: int = 200) -> Response:
        """Returns one object in the client's format."""
        if call.is_stored_form:
            return Response(status, entry.raw)
        return await run_sized(len(entry.raw), self._convert_object, call, entry, status)

    def _convert_object(self, call: Call, entry: Entry, status: int) -> Response:
        if call.output.transform:
            check_form(call, is_list=False)
            return responses.from_object(self._transformer.convert_object(call, entry), call.output, status)
        if call.output.media_type == PROTOBUF:
            resource = call.served.resource
            message = encode_protobuf(call.served, entry)
            return Response(status, encode_envelope(resource.api_version, resource.kind, message), PROTOBUF)
        return responses.from_json(convert_json(call.served, entry.raw), call.output, status)

    async def list_objects(self, call: Call) -> Response:
        request = call.request
        chosen = await parse_selection(call)
        limit = _parse_limit(request.arg("limit"))
        parse_seconds(request.arg("timeoutSeconds"))
        token = request.arg("continue")
        match = request.arg("resourceVersionMatch")
        revision = parse_revision(request.arg("resourceVersion"))
        if match and match not in ("Exact", "NotOlderThan"):
            raise _build_match_error(
                "FieldValueNotSupported",
                f'Unsupported value: {orjson.dumps(match).decode()}: supported values: "Exact", "NotOlderThan", ""',
            )
        if match and revision is None:
            raise _build_match_error(
                "FieldValueForbidden", "Forbidden: resourceVersionMatch is forbidden unless resourceVersion is provided"
            )
        if match == "Exact" and revision == 0:
            raise _build_match_error(
                "FieldValueForbidden", 'Forbidden: resourceVersionMatch "exact" is forbidden for resourceVersion "0"'
            )
        if token:
            if revision:
                raise errors.BadRequest("specifying resource version is not allowed when using continue")
            at, start = decode_continue(token)
            if at == _PRESENT:
                at = await self._feed.caught_up()
            snapshot, remaining = await self._list_from_store(call, chosen, at, start, limit)
        elif match == "Exact" and revision is not None and revision != self._feed.revision:
            at = revision
            snapshot, remaining = await self._list_from_store(call, chosen, at, "", limit)
        else:
            if revision is None:
                await self._feed.caught_up()
            else:
                await self._feed.reach(revision)
            at = self._feed.revision
            call.objects.check_readable()
            snapshot, remaining = await list_from_cache(call, chosen, at, limit)
        metadata: Object = {"resourceVersion": str(at)}
        if remaining:
            metadata["continue"] = encode_continue(at, snapshot.last_key)
            if chosen.is_unfiltered:
                metadata["remainingItemCount"] = remaining
        call.request.require_room(snapshot.measure())
        await snapshot.convert()
        return await self.respond_list(call, snapshot, metadata)

    async def respond_list(self, call: Call, snapshot: Snapshot, metadata: Object) -> Response:
        """Returns the objects as a List in the client's format."""
        if call.output.transform:
            check_form(call, is_list=True)
            return await self._transformer.convert_list(call, snapshot, metadata)
        resource = call.served.resource
        head = {"kind": resource.list_kind, "apiVersion": resource.api_version, "metadata": metadata}
        return await ListEncoder(call, snapshot, head, "items", partial(_encode_items, call)).respond()

    async def _list_from_store(
        self, call: Call, chosen: Selection, revision: int, after: str, limit: int
    ) -> tuple[Snapshot, int]:
        """Returns the objects after a key at an old revision, and a number as `list_from_cache` does."""
        try:
            return await _read_pages(call, chosen, revision, after, limit)
        except Compacted as error:
            gone = errors.Gone(
                _EXPIRED if after else f"The resourceVersion for the provided list is too old: {revision}"
            )
            gone.next_page = encode_continue(_PRESENT, after) if after else ""
            raise gone from error
        except FutureRevision as error:
            raise errors.Timeout(
                f"Too large resource version: {revision}, current: {self._feed.revision}",
                details={"causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}]},
                retry_after_s=1,
            ) from error
        except StorageError as error:
            raise errors.ServiceUnavailable(f"the store cannot be read: {error}", retry_after_s=1) from error


async def list_from_cache(call: Call, chosen: Selection, revision: int, limit: int = 0) -> tuple[Snapshot, int]:
    """Returns the objects, and how many more follow. With a selector, that number is at most 1. Raises NoRoom.

    `revision` is the present one of the cache.
    """
    snapshot, remaining = call.objects.list_entries(revision, limit if chosen.is_unfiltered else 0)
    if chosen.is_unfiltered:
        return snapshot, remaining
    # A conversion works on whole parts.
    call.request.require_room(REFERENCE_BYTES * len(snapshot) if call.served.conversion is None else snapshot.measure())
    await snapshot.select(chosen.matches, limit + 1 if limit else 0)
    return snapshot, int(_truncate(snapshot, limit))


async def _read_pages(call: Call, chosen: Selection, revision: int, after: str, limit: int) -> tuple[Snapshot, int]:
    snapshot = call.objects.take_snapshot([], revision)
    page_size = min(limit or _STORE_PAGE, _STORE_PAGE) + 1
    while True:
        page, after, count = await call.objects.read_page(after, page_size, revision)
        total = len(snapshot) + count
        if not chosen.is_unfiltered:
            call.request.require_room(SLOT_BYTES * len(snapshot) + page.measure())
            await page.select(chosen.matches)
        snapshot.extend(page)
        if _truncate(snapshot, limit):
            return snapshot, total - limit if chosen.is_unfiltered else 1
        if not after:
            return snapshot, 0


def _truncate(snapshot: Snapshot, limit: int) -> bool:
    """Removes the objects beyond a limit that is not 0. Returns whether there were any."""
    has_more = 0 < limit < len(snapshot)
    if has_more:
        snapshot.truncate(limit)
    return has_more


async def _encode_items(call: Call, entries: Sequence[Entry]) -> list[bytes]:
    served = call.served
    if call.output.media_type == PROTOBUF:
        return await map_sized(partial(encode_protobuf, served), entries, Entry.measure)
    if served.resource is served.stored:
        return [entry.raw for entry in entries]
    return await map_sized(lambda entry: shrink(convert_json(served, entry.raw)), entries, Entry.measure)


def _build_match_error(reason: str, message: str) -> errors.Invalid:
    return errors.invalid_options("ListOptions", errors.Cause(reason, message, "resourceVersionMatch"))


def parse_seconds(text: str) -> float:
    """Parses timeoutSeconds. Returns 0 if the parameter is missing. Raises BadRequest."""
    return max(0.0, float(parse_integer(text))) if text else 0.0


def parse_revision(text: str) -> int | None:
    """Parses resourceVersion. Returns None if the parameter is missing. Raises BadRequest."""
    if not text:
        return None
    if not text.isascii() or not text.isdigit() or len(text) > 19:
        raise errors.BadRequest(f'resourceVersion: Invalid value: "{text[:64]}": must be a non-negative number')
    return int(text)


def encode_continue(revision: int, key: str) -> str:
    return (
        base64.urlsafe_b64encode(orjson.dumps({"v": "meta.k8s.io/v1", "rv": revision, "start": key}))
        .decode()
        .rstrip("=")
    )


def decode_continue(token: str) -> tuple[int, str]:
    """Returns (revision, last key of the previous page). The revision can be _PRESENT. Raises BadRequest."""
    try:
        value = orjson.loads(base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)))
        if (
            value["v"] != "meta.k8s.io/v1"
            or not isinstance(value["rv"], int)
            or not (0 < value["rv"] < 1 << 63 or value["rv"] == _PRESENT)
            or not value["start"]
            or ".." in value["start"].split("/")
        ):
            raise ValueError("the token is not from this apiserver")
        return value["rv"], str(value["start"])
    except (binascii.Error, ValueError, KeyError, TypeError, AttributeError) as error:
        raise errors.BadRequest(f"continue key is not valid: {error}") from error


def parse_integer(text: str) -> int:
    """Parses a parameter of the query. Raises BadRequest."""
    if (number := read_int64(text)) is None:
        raise errors.BadRequest(f'strconv.ParseInt: parsing "{text[:64]}": invalid syntax')
    return number


def _parse_limit(text: str) -> int:
    return min(max(parse_integer(text), 0), _LIMIT_MAX) if text else 0
