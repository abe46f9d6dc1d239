"""Converts objects to PartialObjectMetadata or to a Table, if the Accept header requests that.

`kubectl get` prints the Table. `api.columns` defines its columns and cells. Source: meta.k8s.io/v1 Table.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any

import orjson

from k8sfromscratch.api import columns
from k8sfromscratch.api.encoding.protobuf_encode import encode_content
from k8sfromscratch.api.errors import BadRequest, NotAcceptable
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import PODS, STORAGE_CLASSES
from k8sfromscratch.api.schema.null_fields import with_nulls
from k8sfromscratch.common.bounded_cache import shrink
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.component_base.long_work import map_sized
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.lists import ListEncoder
from k8sfromscratch.components.apiserver.requests.negotiation import PROTOBUF
from k8sfromscratch.components.apiserver.store.conversion import convert_to_served
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.components.apiserver.store.snapshot import Snapshot

_INCLUDE = ("", "None", "Metadata", "Object")


def check_form(call: Call, *, is_list: bool) -> None:
    """Raises NotAcceptable if the client requests the metadata of one object from a list, or the reverse."""
    rejected = "PartialObjectMetadata" if is_list else "PartialObjectMetadataList"
    if call.output.transform != rejected:
        return
    resource = call.served.resource
    if call.served.custom is None:
        go_type = f"*{resource.group.partition('.')[0] or 'core'}.{resource.list_kind if is_list else resource.kind}"
    else:
        go_type = f"*unstructured.Unstructured{'List' if is_list else ''}"
    actual = "a list" if is_list else "not a list"
    raise NotAcceptable(f"you requested {rejected}, but the requested object is {actual} ({go_type})")


class Transformer:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock

    def convert_object(self, call: Call, entry: Entry, *, has_columns: bool = True) -> Object:
        """Converts one object. If `has_columns` is false, a Table has no column definitions.

        In a watch, only the first event has them.
        """
        obj = convert_to_served(call.served, entry.decode())
        if call.output.transform != "Table":
            return self._build_partial(call, obj)
        metadata = {"resourceVersion": obj["metadata"].get("resourceVersion", "")}
        return self._build_table(call, [obj], metadata, has_columns=has_columns)

    async def convert_list(self, call: Call, snapshot: Snapshot, metadata: Mapping[str, Any]) -> Response:
        """Converts a list.

        Each object is decoded, converted and encoded before the next one. Otherwise, thousands of decoded objects would
        exist at the same time, and the garbage collector would take most of the time.
        """
        if call.output.transform == "Table":
            head = self._build_table(call, [], metadata)
            del head["rows"]
            return await ListEncoder(call, snapshot, head, "rows", partial(self._encode_rows, call)).respond()
        head = {"kind": "PartialObjectMetadataList", "apiVersion": _version(call), "metadata": dict(metadata)}
        return await ListEncoder(call, snapshot, head, "items", partial(self._encode_partials, call)).respond()

    async def _encode_rows(self, call: Call, entries: Sequence[Entry]) -> list[bytes]:
        served, now = call.served, self._clock.now()
        if served.resource == STORAGE_CLASSES:  # a row depends on the others
            return [*map(orjson.dumps, self._yield_rows(call, map(Entry.decode, entries)))]
        format_cells = (
            partial(columns.format_cells, served.resource) if served.custom is None else served.custom.columns.cells
        )

        def encode_row(entry: Entry) -> bytes:
            obj = convert_to_served(served, entry.decode())
            return shrink(orjson.dumps(self._build_row(call, obj, format_cells(obj, now))))

        return await map_sized(encode_row, entries, Entry.measure)

    async def _encode_partials(self, call: Call, entries: Sequence[Entry]) -> list[bytes]:
        def encode_partial(entry: Entry) -> bytes:
            obj = self.convert_object(call, entry)
            return encode_content(obj) if call.output.media_type == PROTOBUF else shrink(orjson.dumps(obj))

        return await map_sized(encode_partial, entries, Entry.measure)

    def describe_form(self, call: Call) -> tuple[object, ...]:
        """Returns everything except the object that the result of `convert_object` depends on. Tables contain ages."""
        return call.output, call.request.arg("includeObject"), int(self._clock.now().timestamp())

    def convert_scale(self, call: Call, scale: Object) -> Object:
        """Converts a Scale. Its columns are not those of the resource in the path."""
        if call.output.transform != "Table":
            return self._build_partial(call, scale)
        row: Object = {"cells": columns.format_cells(columns.SCALES, scale, self._clock.now())}
        included = self._build_row_object(call, scale)
        if included is not None:
            row["object"] = included
        return {
            "kind": "Table",
            "apiVersion": _version(call),
            "metadata": {"resourceVersion": scale["metadata"].get("resourceVersion", "")},
            "columnDefinitions": _build_column_definitions(columns.find_columns(columns.SCALES)),
            "rows": [row],
        }

    def convert_bookmark(self, call: Call, obj: Object) -> Object:
        """Converts a bookmark. In a Table, the object of its only row contains the resourceVersion."""
        if call.output.transform != "Table":
            return self._build_partial(call, obj)
        metadata = {"resourceVersion": obj["metadata"]["resourceVersion"]}
        table = self._build_table(call, [], metadata, has_columns=False)
        return {**table, "rows": [{"cells": [], "object": self._build_row_object(call, obj)}]}

    def _build_partial(self, call: Call, obj: Object) -> Object:
        return {"kind": "PartialObjectMetadata", "apiVersion": _version(call), "metadata": obj["metadata"]}

    def _build_table(
        self, call: Call, objs: Sequence[Object], metadata: Mapping[str, Any], *, has_columns: bool = True
    ) -> Object:
        resource, custom = call.served.resource, call.served.custom
        table_columns = columns.find_columns(resource) if custom is None else custom.columns.columns
        return {
            "kind": "Table",
            "apiVersion": _version(call),
            "metadata": dict(metadata),
            "columnDefinitions": _build_column_definitions(table_columns) if has_columns else None,
            "rows": list(self._yield_rows(call, objs)),
        }

    def _yield_rows(self, call: Call, objs: Iterable[Object]) -> Iterator[Object]:
        """Yields the rows. Reads `objs` one by one, so that only one decoded object exists at a time."""
        resource, custom, now = call.served.resource, call.served.custom, self._clock.now()
        if custom is None:
            return (self._build_row(call, obj, cells) for obj, cells in columns.format_rows(resource, objs, now))
        return (self._build_row(call, obj, custom.columns.cells(obj, now)) for obj in objs)

    def _build_row(self, call: Call, obj: Object, cells: list[Any]) -> Object:
        row: Object = {"cells": cells}
        if call.served.resource == PODS and is_terminal(obj):
            phase = obj["status"]["phase"]
            message = "The pod has completed successfully." if phase == "Succeeded" else "The pod failed."
            row["conditions"] = [{"type": "Completed", "status": "True", "reason": phase, "message": message}]
        included = self._build_row_object(call, obj)
        if included is not None:
            row["object"] = included
        return row

    def _build_row_object(self, call: Call, obj: Object) -> Object | None:
        """Returns the member `object` of a row, according to the parameter `includeObject`. Raises BadRequest."""
        include = call.request.arg("includeObject")
        if include not in _INCLUDE:
            raise BadRequest(
                f'includeObject: Unsupported value: "{include}": supported values: "Metadata", "None", "Object"'
            )
        if include == "None":
            return None
        return with_nulls(obj) if include == "Object" else self._build_partial(call, obj)


def _build_column_definitions(table_columns: Iterable[columns.Column]) -> list[Object]:
    return [
        {
            "name": column.name,
            "type": column.type,
            "format": column.format,
            "description": column.description,
            "priority": column.priority,
        }
        for column in table_columns
    ]


def _version(call: Call) -> str:
    return f"meta.k8s.io/{call.output.transform_version}"
