"""Decodes a response in any format, and compares it with the objects that the tenant has stored."""

import zlib
from collections.abc import Iterator
from typing import Any

import orjson
import yaml

from k8sfromscratch.api.encoding import protobuf_body, protobuf_wire
from k8sfromscratch.api.errors import BadRequest
from tests.support.response_memory.cases import FORMATS, LIST_VERBS, PROTOBUF, YAML, Case
from tests.support.response_memory.dataset import Dataset
from tests.support.response_memory.links import Answer

Object = dict[str, Any]


class WrongAnswer(Exception):
    """A response cannot be decoded, or differs from the stored objects."""


def list_received_names(case: Case, answer: Answer, dataset: Dataset) -> list[str]:
    """Returns the names of the objects in a response, or in the whole events of a watch. Raises WrongAnswer."""
    try:
        body = _decompress(answer)
        if case.is_watch:
            documents = [obj for type, obj in _decode_events(case, answer, body) if type not in ("BOOKMARK", "ERROR")]
        else:
            documents = [_decode(FORMATS[case.format].media_type, body)]
        return [name for document in documents for name in _check_document(case, document, dataset)]
    except (ValueError, LookupError, TypeError, zlib.error, yaml.YAMLError, BadRequest) as error:
        raise WrongAnswer(f"the response cannot be decoded: {error!r:.200}") from error


def _decompress(answer: Answer) -> bytes:
    body = b"".join(answer.parts)
    if not answer.is_gzip:
        return body
    unpacker = zlib.decompressobj(wbits=31)
    body = unpacker.decompress(body)
    if answer.is_complete and (not unpacker.eof or unpacker.unused_data):
        raise WrongAnswer("the response is not one complete gzip member")
    return body


def _decode(media_type: str, body: bytes) -> Any:
    if media_type == PROTOBUF:
        return protobuf_body.decode(body)
    return yaml.load(body, yaml.CSafeLoader) if media_type == YAML else orjson.loads(body)


def _decode_events(case: Case, answer: Answer, body: bytes) -> Iterator[tuple[str, Object]]:
    is_protobuf = FORMATS[case.format].media_type == PROTOBUF
    if case.protocol == "websocket":
        messages, rest = answer.parts, b""
    elif is_protobuf:
        messages, rest = _split_frames(body)
    else:
        *messages, rest = body.split(b"\n")
    if rest and answer.is_complete:
        raise WrongAnswer("the watch ends within an event")
    for message in messages:
        if is_protobuf:
            fields: dict[int, Any] = dict(protobuf_wire.decode_fields(message))
            raw: dict[int, Any] = dict(protobuf_wire.decode_fields(fields[2]))
            yield fields[1].decode(), protobuf_body.decode(raw[1])
        else:
            event = orjson.loads(message)
            yield event["type"], event["object"]


def _split_frames(body: bytes) -> tuple[list[bytes], bytes]:
    """Returns the messages, each of which follows its length in four bytes, and the rest."""
    messages = []
    start = 0
    while (end := start + 4 + int.from_bytes(body[start : start + 4])) <= len(body):
        messages.append(body[start + 4 : end])
        start = end
    return messages, body[start:]


def _check_document(case: Case, document: Object, dataset: Dataset) -> list[str]:
    """Checks the objects of a table, a list or a single object, and returns their names."""
    format = FORMATS[case.format]
    if format.kind == "Table":
        rows = document["rows"] or []
        names = [row["cells"][0] for row in rows]
        objs = [row["object"] for row in rows if format.included != "None"]
    else:
        objs = document.get("items") or [] if case.verb in LIST_VERBS else [document]
        names = [obj["metadata"]["name"] for obj in objs]
    for obj in objs:
        _check_content(obj, dataset, is_whole=format.included == "Object")
        is_snapshot = case.verb.startswith("list")
        if is_snapshot and _read_revision(obj) > _read_revision(document):
            raise WrongAnswer(f"{obj['metadata']['name']} is newer than its list")
    return names


def _check_content(obj: Object, dataset: Dataset, *, is_whole: bool) -> None:
    name = obj["metadata"]["name"]
    if obj["metadata"].get("annotations") != dataset.content.get("metadata", {}).get("annotations"):
        raise WrongAnswer(f"{name} has other annotations")
    for member in ("data", "spec"):
        if obj.get(member) != (dataset.content.get(member) if is_whole else None):
            raise WrongAnswer(f"{name} has another {member}")
    if is_whole and dataset.shape.version and not obj["apiVersion"].endswith(dataset.shape.version):
        raise WrongAnswer(f"{name} has the version {obj['apiVersion']}")


def _read_revision(obj: Object) -> int:
    return int(obj["metadata"]["resourceVersion"])
