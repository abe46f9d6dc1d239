"""WATCH: a stream of events from the log of the watch cache.

    resourceVersion   not set or "0"         ADDED events for all existing objects, then new events
                      N                      the events after N, or an ERROR event with 410 if the log no longer has them
    sendInitialEvents=true (KEP-3157)        ADDED events for all existing objects, a bookmark, then new events.
                                             The stream is compressed if the client accepts gzip.

If an object begins to match a selector, the event is ADDED. If it no longer matches, the event is DELETED and contains
the previous state.

A bookmark contains a revision up to which the stream is complete. A client can continue from it after a long time
without events.

A stream ends at its timeout, at shutdown, by `Response.end`, or if the client is too slow and the log no longer has
the next event.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Callable, Hashable, Iterable, Sequence
from functools import partial
from weakref import WeakValueDictionary

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.encoding.protobuf_encode import encode, encode_envelope, encode_event
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.validation.field import not_supported
from k8sfromscratch.component_base.http.budget import SMALL_BYTES
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.component_base.long_work import INLINE_BYTES_MAX, Pace, collect, map_sized
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.inflight import Streams
from k8sfromscratch.components.apiserver.requests.negotiation import JSON, PROTOBUF, check_streamed
from k8sfromscratch.components.apiserver.requests.responses import compress_stream
from k8sfromscratch.components.apiserver.requests.selection import Selection, parse_selection
from k8sfromscratch.components.apiserver.requests.transforms import Transformer
from k8sfromscratch.components.apiserver.store.conversion import convert_json, encode_protobuf
from k8sfromscratch.components.apiserver.store.entries import Entry, MessageLimit
from k8sfromscratch.components.apiserver.store.events import (
    CacheEvent,
    EventType,
    WindowPassed,
    copy_at_revision,
    encode_event_line,
)
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.listeners import Listeners
from k8sfromscratch.components.apiserver.store.scope import Changes
from k8sfromscratch.components.apiserver.store.snapshot import Snapshot
from k8sfromscratch.components.apiserver.verbs.reads import list_from_cache, parse_revision, parse_seconds

_TIMEOUT_S_MIN = 1800
"""Without timeoutSeconds, a watch ends after a random time between this and twice as long.

Upstream has the same limits.
"""
_BOOKMARK_S = 60.0
_CHUNK_BYTES = 512 * 1024
"""The size of the objects whose events are sent together. A watch reserves them in the budget of bytes."""
_UNREAD_S_MAX = 300.0
"""The time that a client has for one chunk. Some operators handle each event before they read the next one."""

INITIAL_EVENTS_END = "k8s.io/initial-events-end"

_Selected = tuple[EventType, Entry]


class Watches:
    def __init__(self, streams: Streams, feed: Feed, transformer: Transformer, rng: random.Random) -> None:
        self._streams = streams
        self._feed = feed
        self._transformer = transformer
        self._rng = rng
        self.stopping = False
        self.open = 0
        self._encoding = WeakValueDictionary[Hashable, asyncio.Lock]()
        """The watches of a user wait while one of them encodes a large event. Otherwise, each would use a thread. Other
        users do not wait, because they have their own turns in the threads.
        """

    async def watch(self, call: Call) -> Response:
        request = call.request
        check_streamed(call.output)
        chosen = await parse_selection(call)
        revision = parse_revision(request.arg("resourceVersion"))
        bookmarks = request.arg("allowWatchBookmarks") in ("true", "1")
        initial = self._has_initial_events(call, revision)
        timeout_s = parse_seconds(request.arg("timeoutSeconds")) or self._rng.uniform(
            _TIMEOUT_S_MIN, 2 * _TIMEOUT_S_MIN
        )
        if revision is None:
            await self._feed.caught_up()
        elif initial and revision:
            await self._feed.reach(revision)
        stream = _Stream(self, call, chosen, bookmarks)
        # No other task runs between reading the cursor and the objects, so that no event is missing.
        now = self._feed.revision
        try:
            changes = call.objects.follow(now if initial else revision or now)
        except errors.Gone as gone:
            return Response(200, _yield_once(stream.encode_error(gone)), stream.content_type)
        if initial:
            if call.served.conversion is None:
                stream.snapshot, _ = await list_from_cache(call, chosen, now)
            else:  # a failure of the webhook must be an event
                stream.snapshot, _ = call.objects.list_entries(now)
            request.require_room(stream.snapshot.measure())
        chunks = self._stream_events(stream, changes, asyncio.get_running_loop().time() + timeout_s)
        response = Response(200, chunks, stream.content_type, end=stream.end)
        is_list = initial and bookmarks and request.arg("sendInitialEvents")
        return compress_stream(response, request) if is_list and not request.is_websocket else response

    def stop(self, waiting: Iterable[Listeners]) -> None:
        """Ends all streams, with a last bookmark if the client accepts them."""
        self.stopping = True
        for listeners in waiting:
            listeners.wake_all()

    def _has_initial_events(self, call: Call, revision: int | None) -> bool:
        send_initial = call.request.arg("sendInitialEvents")
        match = call.request.arg("resourceVersionMatch")
        problem = ""
        if send_initial and match != "NotOlderThan":
            problem = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan"
        elif match and not send_initial:
            problem = "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided"
        if problem:
            raise _build_match_error(problem, match)
        return send_initial in ("true", "1") if send_initial else not revision

    async def _stream_events(self, stream: "_Stream", changes: Changes, end_s: float) -> AsyncIterator[bytes]:
        """Yields the encoded events: first those of the stream's snapshot, then the changes after it."""
        feed, loop, after = self._feed, asyncio.get_running_loop(), changes.after
        listener = changes.listen(stream.chosen.find_term(is_converted=stream.call.served.conversion is not None))
        stream.wake = listener.wake
        account = stream.call.request.account
        self.open += 1
        self._streams.add(stream.call.user, stream.call.info)
        try:
            # Sends the headers of the response before the first event.
            yield b""
            for index in range(0 if stream.snapshot is None else stream.snapshot.count_parts()):
                if index:
                    await Pace().pause()
                if account is not None:
                    account.allow_waiting(_UNREAD_S_MAX)
                yield await stream.encode_initial(index)
            stream.snapshot = None
            if account is not None:
                account.release()
            if stream.bookmarks and stream.call.request.arg("sendInitialEvents"):
                yield stream.encode_bookmark(after, {INITIAL_EVENTS_END: "true"})
            bookmark_s = loop.time() + _BOOKMARK_S
            while True:
                if account is not None and (size_bytes := changes.measure_next(_CHUNK_BYTES)) > SMALL_BYTES:
                    await account.reserve(max(size_bytes, _CHUNK_BYTES))  # more events can arrive meanwhile
                    account.allow_waiting(_UNREAD_S_MAX)
                try:
                    chunk = (
                        changes.read_lines(_CHUNK_BYTES) if stream.is_unchanged else await stream.encode_next(changes)
                    )
                except WindowPassed:
                    return
                if chunk is not None:
                    is_behind = changes.is_behind
                    if chunk:
                        yield chunk
                    del chunk
                    if account is not None and account.reserved:
                        account.release()
                    if is_behind:
                        await Pace().pause()
                    continue
                now_s = loop.time()
                if self.stopping or stream.is_ending or changes.is_ended or now_s >= end_s:
                    break
                if stream.bookmarks and now_s >= bookmark_s:
                    bookmark_s = now_s + _BOOKMARK_S
                    yield stream.encode_bookmark(max(feed.revision, after))
                    continue
                await listener.wait(min(end_s, bookmark_s) if stream.bookmarks else end_s)
            if stream.bookmarks and not changes.is_ended:
                # The stream has just sent all events up to this revision. An ended cache lacks the latest ones.
                yield stream.encode_bookmark(max(feed.revision, after))
        except errors.ApiError as error:
            # An object cannot be converted or read, or the budget of bytes has no room. The client tries again.
            yield stream.encode_error(error)
        finally:
            self.open -= 1
            self._streams.remove(stream.call.user, stream.call.info)
            listener.close()


class _Stream:
    """Selects and encodes the events of one watch."""

    def __init__(self, watches: Watches, call: Call, chosen: Selection, bookmarks: bool) -> None:
        self.call = call
        self.chosen = chosen
        self.bookmarks = bookmarks
        self._is_protobuf = call.output.media_type == PROTOBUF
        self.content_type = f"{PROTOBUF};stream=watch" if self._is_protobuf else JSON
        self._plain = call.is_stored_form and call.served.conversion is None
        self.is_unchanged = self._plain and chosen.is_unfiltered
        """Whether the client receives all events of its namespace as they are in the log."""
        self._transformer, self._encoding = watches._transformer, watches._encoding
        self._has_sent_columns = False
        self.snapshot: Snapshot | None = None
        """The objects of the initial events, until these are sent."""
        self._message_limit = MessageLimit()
        self.is_ending = False
        self.wake: Callable[[], None] | None = None

    def end(self) -> None:
        """Ends the watch when it has sent all present events."""
        self.is_ending = True
        if self.wake is not None:
            self.wake()

    async def convert(self, events: Sequence[CacheEvent]) -> Sequence[CacheEvent]:
        """Converts the objects of events to the requested version. Raises ApiError."""
        served = self.call.served
        if served.conversion is None:
            return events
        entries = [event.entry for event in events]
        # Only selectors need the previous state.
        before = [] if self.chosen.is_unfiltered else [event.previous for event in events if event.previous is not None]
        shown = iter(await served.convert_entries([*entries, *before]))
        now = [next(shown) for _ in entries]
        return [
            CacheEvent(event.type, entry, next(shown) if before and event.previous is not None else None)
            for event, entry in zip(events, now, strict=True)
        ]

    async def encode_initial(self, index: int) -> bytes:
        """Encodes the selected objects in a part of the snapshot. Raises ApiError."""
        assert self.snapshot is not None
        entries = await self.snapshot.read_part(index)
        selected = entries if self.call.served.conversion is None else await self.chosen.select(entries)
        if self._plain:
            return b"".join([encode_event_line("ADDED", entry.raw) for entry in selected])
        events: list[_Selected] = [("ADDED", entry) for entry in selected]
        with self._message_limit.encoding(selected):
            return b"".join(await map_sized(self._convert_event, events, lambda event: len(event[1].raw)))

    async def encode_next(self, changes: Changes) -> bytes | None:
        """Encodes the selected ones of the next events. Returns None at the end of the log. Raises WindowPassed."""
        events = changes.read(_CHUNK_BYTES)
        if events is None:
            return None
        selected = await collect(_select_event(event, self.chosen) for event in await self.convert(events))
        if self._plain or not selected:
            return b"".join([encode_event_line(type, entry.raw) for type, entry in selected])
        pace, lines = Pace(), []
        for event in selected:
            lines.append(await self._convert_event_once(changes, event))
            if pace.is_due():
                await pace.pause()
        return b"".join(lines)

    def encode_bookmark(self, revision: int, annotations: dict[str, str] | None = None) -> bytes:
        metadata: dict[str, object] = {"resourceVersion": str(revision), "creationTimestamp": None}
        if annotations:
            metadata["annotations"] = annotations
        resource = self.call.served.resource
        obj: dict[str, object] = {"kind": resource.kind, "apiVersion": resource.api_version, "metadata": metadata}
        if self.call.output.transform:
            obj = self._transformer.convert_bookmark(self.call, obj)
        return self._encode_object("BOOKMARK", obj)

    def encode_error(self, error: errors.ApiError) -> bytes:
        return self._encode_object("ERROR", error.status())

    async def _convert_event_once(self, changes: Changes, event: _Selected) -> bytes:
        """Converts an event, or returns the result of another watch with the same format."""
        (type, entry), call = event, self.call
        form = self._transformer.describe_form(call) if call.output.transform else call.output
        key = (type, call.served.resource.api_version, form, self._has_sent_columns)
        convert = partial(self._convert_event, event)
        if len(entry.raw) <= INLINE_BYTES_MAX:
            line = await changes.encode_once(entry, key, convert)
        else:
            async with self._encoding.setdefault((call.user.name, entry.revision, key), asyncio.Lock()):
                line = await changes.encode_once(entry, key, convert)
        self._has_sent_columns = True
        return line

    def _convert_event(self, event: _Selected) -> bytes:
        (type, entry), served = event, self.call.served
        if self.call.output.transform:
            transformed = self._transformer.convert_object(self.call, entry, has_columns=not self._has_sent_columns)
            self._has_sent_columns = True
            return self._encode_object(type, transformed)
        if self._is_protobuf:
            message = encode_protobuf(served, entry)
            return encode_event(type, encode_envelope(served.resource.api_version, served.resource.kind, message))
        return encode_event_line(type, convert_json(served, entry.raw))

    def _encode_object(self, type: str, obj: Object) -> bytes:
        if self._is_protobuf:
            return encode_event(type, encode(obj))
        return orjson.dumps({"type": type, "object": obj}) + b"\n"


def _select_event(event: CacheEvent, chosen: Selection) -> _Selected | None:
    """Returns the event for a client that receives only matching objects, or None."""
    if chosen.is_unfiltered:
        return event.type, event.entry
    had_matched = event.previous is not None and chosen.matches(event.previous)
    if event.type == "DELETED":
        return ("DELETED", event.entry) if had_matched else None
    if chosen.matches(event.entry):
        return ("MODIFIED" if had_matched else "ADDED", event.entry)
    if had_matched and event.previous is not None:
        return ("DELETED", copy_at_revision(event.previous, event.entry.revision))
    return None


async def _yield_once(line: bytes) -> AsyncIterator[bytes]:
    yield line


def _build_match_error(reason: str, match: str) -> errors.Invalid:
    causes = [errors.Cause("FieldValueForbidden", f"Forbidden: {reason}", "resourceVersionMatch")]
    if match not in ("", "NotOlderThan"):
        causes.append(not_supported("resourceVersionMatch", match, ("NotOlderThan",)))
    return errors.invalid_options("ListOptions", *causes)
