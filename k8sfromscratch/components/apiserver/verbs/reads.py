"""GET and LIST. The responses consist of the encoded objects in the watch cache.

The parameter resourceVersion defines the required revision (KEP-2340):

    not set    the latest revision. Waits until the cache has it.
    "0"        any cached revision
    N          N or later, or exactly N with resourceVersionMatch=Exact

Continued lists and lists with Exact are read from the store, which keeps old revisions until they are compacted.
"""

import base64
import binascii
from collections.abc import Sequence
from functools import partial

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.encoding.protobuf_encode import encode_envelope
from k8sfromscratch.api.quantity import read_int64
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.component_base.long_work import Pace, map_sized, run_sized
from k8sfromscratch.components.apiserver.requests import responses
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.negotiation import BODY_BYTES_MAX, PROTOBUF
from k8sfromscratch.components.apiserver.requests.selection import Selection, parse_selection
from k8sfromscratch.components.apiserver.requests.transforms import Transformer, check_form
from k8sfromscratch.components.apiserver.store.conversion import convert_json, encode_protobuf
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.components.apiserver.store.feed import Feed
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
            entries, more, remaining = await self._list_from_store(call, chosen, at, start, limit)
        elif match == "Exact" and revision is not None and revision != self._feed.revision:
            at = revision
            entries, more, remaining = await self._list_from_store(call, chosen, at, "", limit)
        else:
            if revision is None:
                at = await self._feed.caught_up()
            else:
                await self._feed.reach(revision)
                at = self._feed.revision
            call.objects.check_readable()
            entries, more, remaining = await _list_from_cache(call, chosen, limit)
        next_token = encode_continue(at, entries[-1].key) if more and entries else ""
        return await self._build_list(call, entries, at, next_token, remaining if chosen.is_unfiltered else None)

    async def respond_list(self, call: Call, entries: Sequence[Entry], revision: int) -> Response:
        """Returns the entries as a List. `revision` is 0 if they are not from the store."""
        return await self._build_list(call, entries, revision, "", None)

    async def _build_list(
        self, call: Call, entries: Sequence[Entry], revision: int, token: str, remaining: int | None
    ) -> Response:
        metadata: dict[str, object] = {"resourceVersion": str(revision)} if revision else {}
        if token:
            metadata["continue"] = token
            if remaining:
                metadata["remainingItemCount"] = remaining
        if not call.is_stored_form:  # the conversion copies the objects
            responses.require_for_read(call.request, sum(map(Entry.measure, entries)))
        if call.output.transform:
            check_form(call, is_list=True)
            return await self._transformer.convert_list(call, entries, metadata)
        served = call.served
        if call.output.media_type == PROTOBUF:
            items = await map_sized(partial(encode_protobuf, served), entries, Entry.measure)
        elif served.resource is served.stored:
            items = [entry.raw for entry in entries]
        else:
            items = await map_sized(partial(convert_json, served), [entry.raw for entry in entries], len)
        head = {"kind": served.resource.list_kind, "apiVersion": served.resource.api_version, "metadata": metadata}
        return await responses.from_items(head, "items", items, call.output, call.request)

    async def _list_from_store(
        self, call: Call, chosen: Selection, revision: int, after: str, limit: int
    ) -> tuple[list[Entry], bool, int]:
        """Returns objects at an old revision: (entries, whether there are more, how many more at most).

        The entries follow the key `after`.
        """
        # The old revision can contain a large object that is gone.
        responses.require_for_read(call.request, call.objects.measure_page(after, limit) + BODY_BYTES_MAX)
        key, size = after, min(limit or _STORE_PAGE, _STORE_PAGE) + 1
        entries: list[Entry] = []
        pace = Pace()
        while True:
            try:
                candidates, key, count = await call.objects.read_page(key, size, revision)
            except Compacted as error:
                gone = errors.Gone(
                    _EXPIRED if after else f"The resourceVersion for the provided list is too old: {revision}"
                )
                gone.next_page = encode_continue(_PRESENT, after) if after else ""
                raise gone from error
            except FutureRevision as error:
                raise errors.Timeout(
                    f"Too large resource version: {revision}, current: {self._feed.revision}",
                    details={
                        "causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}]
                    },
                    retry_after_s=1,
                ) from error
            except StorageError as error:
                raise errors.ServiceUnavailable(f"the store cannot be read: {error}", retry_after_s=1) from error
            for index, entry in enumerate(await call.served.convert_entries(candidates)):
                if chosen.matches(entry):
                    if limit and len(entries) == limit:
                        return entries, True, count - index
                    entries.append(entry)
                if pace.is_due():
                    await pace.pause()
            if not key:
                return entries, False, 0


async def _list_from_cache(call: Call, chosen: Selection, limit: int) -> tuple[list[Entry], bool, int]:
    """Returns (entries, whether there are more, how many more at most)."""
    served = call.served
    if served.conversion is None:
        return await _select_cached(call, chosen, limit)
    if chosen.is_unfiltered:
        entries, more, remaining = await _select_cached(call, chosen, limit)
        return list(await served.convert_entries(entries)), more, remaining
    # Selectors apply to the labels and fields of the requested version.
    matching = await chosen.select(await served.convert_entries(call.objects.list_entries()[0]))
    return (matching[:limit], len(matching) > limit, 0) if limit else (matching, False, 0)


async def _select_cached(call: Call, chosen: Selection, limit: int) -> tuple[list[Entry], bool, int]:
    # The cache can change during a pause, so take all entries before the first one.
    entries, remaining = call.objects.list_entries(limit if chosen.is_unfiltered else 0)
    if chosen.is_unfiltered:
        return entries, remaining > 0, remaining
    page: list[Entry] = []
    pace = Pace()
    for index, candidate in enumerate(entries):
        if chosen.matches(candidate):
            if limit and len(page) == limit:
                return page, True, len(entries) - index
            page.append(candidate)
        if pace.is_due():
            await pace.pause()
    return page, False, 0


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
