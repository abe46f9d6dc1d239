"""Encodes a list in the client's format, one part of its snapshot at a time.

    JSON        {"kind":"PodList",…,"items":[   item,item   ,item,item   ]}⏎
    YAML        apiVersion: v1⏎items:⏎          - item⏎…    - item⏎…     kind: PodList⏎…
    protobuf    envelope, length, metadata      item item   item item    end of the envelope

The length in protobuf's envelope needs a first pass through all objects.
"""

from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from functools import partial

import orjson

from k8sfromscratch.api.encoding import json_indent
from k8sfromscratch.api.encoding.protobuf_encode import frame_list, join_list_items, measure_list_items
from k8sfromscratch.api.objects import Object
from k8sfromscratch.component_base.http.budget import NoRoom
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.negotiation import PROTOBUF, YAML
from k8sfromscratch.components.apiserver.requests.pieces import Pieces, Spool, yield_from_thread
from k8sfromscratch.components.apiserver.requests.responses import is_pretty
from k8sfromscratch.components.apiserver.store.entries import (
    Entry,
    MessageLimit,
    list_kept_messages,
)
from k8sfromscratch.components.apiserver.store.snapshot import Snapshot

EncodeItems = Callable[[Sequence[Entry]], Awaitable[list[bytes]]]
"""Returns a protobuf message for each entry if the client receives protobuf, and otherwise JSON."""

_KEPT_BYTES_MAX = 6 * 1024**2
"""The converted messages that the first pass keeps. The second one encodes further ones again."""
_ITEM_DEPTH = 2
_ITEM_START = b"\n    "


class ListEncoder:
    def __init__(self, call: Call, snapshot: Snapshot, head: Object, member: str, encode: EncodeItems) -> None:
        """The list consists of `head` with the additional `member`, which contains the items."""
        self._call = call
        self._snapshot = snapshot
        self._head = head
        self._member = member
        self._encode = encode
        self._is_stored = call.served.resource is call.served.stored and not call.output.transform

    async def respond(self) -> Response:
        """Returns the response, which `responses.finish` must complete. Raises ApiError."""
        media_type = self._call.output.media_type
        count = self._snapshot.count_parts()
        if media_type == PROTOBUF:
            parts = self._yield_protobuf()
        elif media_type == YAML:
            parts = self._yield_yaml()
        elif count and is_pretty(self._call.request):
            parts = self._yield_indented()
        elif count > 1:
            parts = self._yield_json()
        else:
            return Response(200, await self._encode_json(0) if count else self._begin_json() + b"]}\n")
        return Response(200, Pieces(parts, self._snapshot.measure()), media_type)

    async def _encode_part(self, index: int) -> list[bytes]:
        return await self._encode(await self._snapshot.read_part(index))

    # JSON

    def _begin_json(self) -> bytes:
        return b'%b,"%b":[' % (orjson.dumps(self._head)[:-1], self._member.encode())

    async def _yield_json(self) -> AsyncGenerator[bytes, None]:
        for index in range(self._snapshot.count_parts()):
            yield await self._encode_json(index)

    async def _encode_json(self, index: int) -> bytes:
        """Returns a part with its surrounding text. One join creates it, so that the objects are copied only once."""
        items = await self._encode_part(index)
        items[0] = (b"," if index else self._begin_json()) + items[0]
        if index == self._snapshot.count_parts() - 1:
            items[-1] += b"]}\n"
        return b",".join(items)

    async def _yield_indented(self) -> AsyncGenerator[bytes, None]:
        empty = orjson.dumps({**self._head, self._member: []}, option=orjson.OPT_INDENT_2)
        before = empty.removesuffix(b"]\n}") + _ITEM_START
        for index in range(self._snapshot.count_parts()):
            for item in await self._encode_part(index):
                if json_indent.has_small_result(item):
                    yield before + await run_sized(len(item), json_indent.indent_whole, item, _ITEM_DEPTH)
                else:
                    yield before
                    parts = json_indent.indent_in_parts(item, _ITEM_DEPTH)
                    async for part in yield_from_thread(parts):
                        yield part
                before = b"," + _ITEM_START
        yield b"\n  ]\n}"

    # YAML

    async def _yield_yaml(self) -> AsyncGenerator[bytes, None]:
        from k8sfromscratch.api.encoding.yaml_text import frame_yaml_list, write_yaml_item

        def convert(item: bytes) -> Spool:
            spool = Spool()
            write_yaml_item(orjson.loads(item), spool)
            return spool

        start, end = frame_yaml_list(self._head, self._member, has_items=bool(self._snapshot))
        yield start
        for index in range(self._snapshot.count_parts()):
            for item in await self._encode_part(index):
                for part in (await run_sized(len(item), convert, item)).unpack():
                    yield part
        yield end

    # Protobuf

    async def _yield_protobuf(self) -> AsyncGenerator[bytes, None]:
        count = self._snapshot.count_parts()
        encode_part = partial(self._encode_messages, MessageLimit())
        kept: dict[int, bytes] = {}
        items_bytes = 0
        for index in range(count):
            if count > 1 and (lengths := await self._recall_lengths(index)):
                items_bytes += measure_list_items(lengths)
                continue
            messages = await encode_part(index)
            items_bytes += measure_list_items([*map(len, messages)])
            if count == 1 or (len(kept) == index and self._reserve_for_kept(items_bytes)):
                kept[index] = join_list_items(messages)
            del messages
        start, end = frame_list(self._head["apiVersion"], self._head["kind"], self._head["metadata"], items_bytes)
        yield start
        for index in range(count):
            yield kept.pop(index, b"") or join_list_items(await encode_part(index))
        yield end

    async def _recall_lengths(self, index: int) -> list[int]:
        """Returns the lengths of a part's messages if all of them were encoded before, and otherwise nothing."""
        if not self._is_stored or self._snapshot.has_keys:
            return []
        lengths = [entry.message_bytes for entry in await self._snapshot.read_part(index)]
        return lengths if all(lengths) else []

    async def _encode_messages(self, limit: MessageLimit, index: int) -> list[bytes]:
        entries = await self._snapshot.read_part(index)
        if self._is_stored and len(messages := list_kept_messages(entries)) == len(entries):
            return messages
        with limit.encoding(entries):
            return await self._encode(entries)

    def _reserve_for_kept(self, size_bytes: int) -> bool:
        """Returns whether the first pass can keep its results. Those of stored objects are in their entries."""
        if self._is_stored or size_bytes > _KEPT_BYTES_MAX:
            return False
        try:
            self._call.request.require_room(self._snapshot.measure() + size_bytes)
        except NoRoom:
            return False
        return True
