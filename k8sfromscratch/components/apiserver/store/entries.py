"""Entries of the watch cache. An entry contains the encoded JSON of one object, which GET, LIST and watch send.

Stored objects have no resourceVersion, because it is the revision of the write. The apiserver inserts it into the
encoded JSON without decoding it. `encode` therefore writes `apiVersion`, `kind` and `metadata` first, so that all
stored values begin with the same fields.

    stored at revision 7   {"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":{"k":"v"}}
    sent                   {"apiVersion":"v1","kind":"ConfigMap","metadata":{"resourceVersion":"7","name":"a"},"data":{"k":"v"}}
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import orjson

from k8sfromscratch.api.encoding.json_body import DEPTH_MAX
from k8sfromscratch.api.encoding.managed_fields_cut import decode_trimmed
from k8sfromscratch.api.encoding.protobuf_encode import encode_content
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object, labels_of
from k8sfromscratch.api.registry import CONTROLLER_REVISIONS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.null_fields import drop_nulls, with_nulls
from k8sfromscratch.api.selectors.field_reader import FieldReader
from k8sfromscratch.common.result_cache import ResultCache

STORED_DEPTH_MAX = DEPTH_MAX - 14
"""Includes `managedFields`. The other levels are for lists, tables, events of watches and reviews."""
MESSAGES_BYTES_MAX = 12 * 1024**2
"""The JSON of the objects whose protobuf messages one response may leave in memory: about 3,000 pods."""
_LARGE_BYTES = 64 * 1024
_LARGE_FACTOR = 3
"""A larger object counts several times, because its encoding needs copies too."""
_NOT_KEPT = b""
_HEAD_KEYS = frozenset({"apiVersion", "kind", "metadata"})
_TEMPLATE = "io.k8s.api.core.v1.PodTemplateSpec"
_HEAD = re.compile(rb'\{"apiVersion":"[^"]*","kind":"[^"]*","metadata":\{')
_share_labels = ResultCache[dict[str, str]](lambda labels, _: labels)
"""Returns an equal dict of labels if one was seen recently. The pods of a ReplicaSet then need only one."""


def encode(obj: Object, spare_levels: int = 0) -> bytes:
    """Encodes an object for the store: without resourceVersion, and with sorted keys after the type and the metadata.

    Equal objects have equal bytes. The apiserver compares these to find updates that change nothing. The result
    contains the nulls that clients expect, and `Entry.decode` removes them. Raises JSONEncodeError unless the object
    would also fit into `spare_levels` further levels.
    """
    obj = with_nulls(obj)
    metadata = obj["metadata"]
    if "resourceVersion" in metadata:
        metadata = {key: value for key, value in metadata.items() if key != "resourceVersion"}
    others = [key for key in obj if key not in _HEAD_KEYS]
    if not others or min(others) > "metadata":
        # All other keys sort after `metadata`. Most kinds have only `spec` and `status`.
        return _dump({**obj, "metadata": metadata}, spare_levels)
    head = _dump({"apiVersion": obj["apiVersion"], "kind": obj["kind"], "metadata": metadata}, spare_levels)
    return head[:-1] + b"," + _dump({key: obj[key] for key in others}, spare_levels)[1:]


def encode_new(obj: Object) -> bytes:
    """Encodes an object that a client writes. Raises BadRequest if lists and tables could not contain it."""
    try:
        return encode(obj, DEPTH_MAX - STORED_DEPTH_MAX)
    except orjson.JSONEncodeError as error:
        raise BadRequest(
            f"the object is nested more than {STORED_DEPTH_MAX} levels deep, or invalid: {error}"
        ) from None


def _dump(value: Any, spare_levels: int) -> bytes:
    """Lets the encoder check the depth. The result is a copy, because the encoder's occupies at least 4 KiB."""
    for _ in range(spare_levels):
        value = [value]
    encoded = orjson.dumps(value, option=orjson.OPT_SORT_KEYS)
    return bytes(memoryview(encoded)[spare_levels : len(encoded) - spare_levels])


def upgrade_stored(resource: Resource, stored: bytes) -> bytes:
    """Returns the bytes that this apiserver would store for a built-in object that another one has stored.

    Upstream's apiserver, or one with the schemas of another release, stores other empty fields and nulls. Otherwise, an
    update would seem to change the object. Returns an invalid value unchanged.
    """
    try:
        obj = orjson.loads(stored)
    except orjson.JSONDecodeError:
        return stored
    is_typed = isinstance(obj, dict) and (obj.get("apiVersion"), obj.get("kind")) == (
        resource.api_version,
        resource.kind,
    )
    if not is_typed:
        return stored
    checked = schema.find_schema(resource).check(drop_nulls(obj), complete=True)
    if checked.problems or "name" not in checked.value["metadata"]:
        return stored
    if resource == CONTROLLER_REVISIONS:
        _upgrade_template(checked.value)
    return stored if (upgraded := encode(checked.value)) == stored else upgraded


def _upgrade_template(revision: Object) -> None:
    """Upgrades the pod template in a ControllerRevision.

    The controller compares it with the template of the owner. If they differed, it would replace all pods.
    """
    spec = (revision.get("data") or {}).get("spec")
    if not isinstance(spec, dict) or not isinstance(spec.get("template"), dict):
        return
    template = dict(spec["template"])
    directive = {"$patch": template.pop("$patch")} if "$patch" in template else {}
    checked = schema.Schema(schema.find_definition(_TEMPLATE)).check(template, complete=True)
    if not checked.problems:
        owner = with_nulls({"apiVersion": "v1", "kind": "PodTemplate", "template": checked.value})
        spec["template"] = {**owner["template"], **directive}


def insert_revision(stored: bytes, revision: int) -> bytes:
    """Returns a stored value with its resourceVersion. Raises an exception if the value is not valid JSON."""
    head = _HEAD.match(stored)
    if head is None:
        if not stored:
            raise ValueError("the value is empty or cannot be decrypted, see the log")
        # Another program has written the value (`etcdctl put`), with another order of keys or with white space.
        return insert_revision(encode(orjson.loads(stored)), revision)
    cut = head.end()
    return b'%b"resourceVersion":"%d",%b' % (stored[:cut], revision, stored[cut:])


class Entry:
    """An object at one revision. `key` is `namespace/name` or `name`. `raw` is the JSON with the resourceVersion."""

    __slots__ = ("_decoded", "_protobuf", "_selectable", "converted", "key", "message_bytes", "raw", "revision")

    def __init__(self, key: str, raw: bytes, revision: int) -> None:
        self.key = key
        self.raw = raw
        self.revision = revision
        self._decoded: Object | None = None
        self._protobuf: bytes | None = None
        self.message_bytes = 0
        """The size of the protobuf message, or 0 before it is first encoded."""
        self._selectable: tuple[dict[str, str], dict[str, str]] | None = None
        self.converted: dict[str, Entry] | None = None
        """The object in other versions, by apiVersion. The webhook of its CustomResourceDefinition has converted it."""

    @classmethod
    def from_stored(cls, key: str, stored: bytes, revision: int) -> "Entry":
        return cls(key, insert_revision(stored, revision), revision)

    def in_version(self, api_version: str) -> "Entry | None":
        """Returns the entry in a version, or None if it is not converted yet."""
        if self.raw.startswith(b'{"apiVersion":"%b"' % api_version.encode()):
            return self
        return None if self.converted is None else self.converted.get(api_version)

    def measure(self) -> int:
        """Returns the size of the JSON in bytes."""
        return len(self.raw)

    def decode(self) -> Object:
        """Returns the decoded object as a new dict, which the caller may change."""
        return drop_nulls(orjson.loads(self.raw))

    def shared(self) -> Object:
        """Returns the decoded object, which all callers share. Admission and authorization read it.

        The caller must not change it.
        """
        decoded = self._decoded
        if decoded is None:
            decoded = self._decoded = self.decode()
        return decoded

    def release(self) -> None:
        """Frees what only the present state of an object needs. Call it when a newer entry replaces this one."""
        self._decoded = None
        self._protobuf = _NOT_KEPT

    def protobuf(self) -> bytes:
        """Returns the protobuf message of a built-in object, without the envelope.

        The present state keeps the message, because encoding it takes ten times as long as sending the JSON.
        """
        message = self._protobuf or encode_content(self.decode())
        self.message_bytes = len(message)
        if self._protobuf is None:
            self._protobuf = message
        return message

    def selectable(self, read_fields: FieldReader) -> tuple[dict[str, str], dict[str, str]]:
        """Returns the labels and the values of the fields that selectors can contain.

        The entry keeps only these values, because a decoded object needs ten times the memory of its JSON.
        """
        if self._selectable is None:
            obj = self._decoded or decode_trimmed(self.raw)
            self._selectable = (_share_labels(labels_of(obj), None), read_fields(obj))
        return self._selectable


def list_kept_messages(entries: Sequence[Entry]) -> list[bytes]:
    """Returns the protobuf messages of those entries that have one."""
    return [entry._protobuf for entry in entries if entry._protobuf]


class MessageLimit:
    """Limits the protobuf messages that one response adds to entries. The next list adds further ones."""

    def __init__(self) -> None:
        self._left_bytes = MESSAGES_BYTES_MAX

    @contextmanager
    def encoding(self, entries: Sequence[Entry]) -> Iterator[None]:
        """Beyond the limit, removes the messages that the block has added to `entries`."""
        fresh = [entry for entry in entries if entry._protobuf is None]
        self._left_bytes -= sum(
            size * _LARGE_FACTOR if size > _LARGE_BYTES else size for size in map(Entry.measure, fresh)
        )
        try:
            yield
        finally:
            if self._left_bytes < 0:
                for entry in fresh:
                    if entry._protobuf:
                        entry._protobuf = None
