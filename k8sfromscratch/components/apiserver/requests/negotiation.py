"""Content negotiation: decodes the body of a request, and selects the format of the response from the Accept header.

    Accept: application/json;as=Table;v=v1;g=meta.k8s.io,application/json      kubectl get
    Accept: application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io   metadata informers
    Accept: application/vnd.kubernetes.protobuf,application/json               typed Go clients

Typed Go clients receive protobuf for built-in kinds and JSON for custom resources.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import Enum
from typing import Any, Literal

import orjson

from k8sfromscratch.api.encoding import protobuf_body, protobuf_messages
from k8sfromscratch.api.errors import BadRequest, NotAcceptable, RequestEntityTooLarge, UnsupportedMediaType
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.requests.accept import Clause, parse

BODY_BYTES_MAX = 3 * 1024 * 1024
"""The largest body of a request. Upstream has the same limit, although etcd rejects values of more than 1.5 MiB."""

JSON, YAML, PROTOBUF = "application/json", "application/yaml", protobuf_messages.MEDIA_TYPE
SERVED = (JSON, YAML, PROTOBUF)
_STREAMED = (JSON, PROTOBUF)
_STREAMS = [f"{media_type};stream=watch" for media_type in _STREAMED]
_META_VERSIONS = frozenset({"v1", "v1beta1"})

Transform = Literal["", "Table", "PartialObjectMetadata", "PartialObjectMetadataList"]
_TRANSFORMS: Mapping[str, Transform] = {
    "Table": "Table",
    "PartialObjectMetadata": "PartialObjectMetadata",
    "PartialObjectMetadataList": "PartialObjectMetadataList",
}


@record
class Output:
    """The format of a response.

    `transform` is the kind to which objects are converted, or empty. `transform_version` is its version in meta.k8s.io.
    """

    media_type: str = JSON
    transform: Transform = ""
    transform_version: str = "v1"


class Endpoint(Enum):
    """What an endpoint can return, besides JSON and YAML."""

    RESOURCE = "protobuf, tables and metadata"
    COLLECTION = "the same, also as a watch"
    CUSTOM_RESOURCE = "tables and metadata, the latter also as protobuf"
    OTHER = "protobuf"
    """Reviews, errors and discovery documents."""


_PLAIN = Output()
_BY_HEADER = BoundedCache[tuple[str, Endpoint], Output]()


def choose_output(request: Request, endpoint: Endpoint = Endpoint.OTHER) -> Output:
    """Returns the format of the endpoint that the client prefers.

    Raises NotAcceptable if the client accepts no format of the endpoint, or if `check_route` rejects the header.
    """
    header = request.headers.get("accept", "")
    known = _BY_HEADER.get((header, endpoint))
    if known is None:
        if header in ("", JSON, "*/*"):
            known = _PLAIN
        else:
            if endpoint in (Endpoint.RESOURCE, Endpoint.COLLECTION):
                check_route(request, is_watchable=endpoint is Endpoint.COLLECTION)
            known = _choose(parse(header), endpoint)
        _BY_HEADER.put((header, endpoint), known)
    return known


def check_route(request: Request, *, is_watchable: bool = False) -> None:
    """Raises NotAcceptable unless the Accept header contains `*/*` or the name of a served format.

    Upstream's router does this before the negotiation, which would also accept `application/*`.
    """
    header = request.headers.get("accept") or "*/*"
    names = {clause.partition(";")[0].strip(" ") for clause in header.split(",")}
    if names.isdisjoint({*SERVED, "*/*"}):
        available = ", ".join([*SERVED, *(_STREAMS if is_watchable else ())])
        raise NotAcceptable(f"406: Not Acceptable\n\nAvailable representations: {available}", details={})


def check_streamed(output: Output) -> None:
    """Raises NotAcceptable for a format without watch events."""
    if output.media_type not in _STREAMED:
        raise _not_acceptable(_STREAMS)


def _choose(clauses: Sequence[Clause], endpoint: Endpoint) -> Output:
    for clause in clauses:
        for media_type in SERVED:
            if clause.includes(media_type):
                chosen = _build_output(media_type, clause.parameters, endpoint)
                if chosen is not None:
                    return chosen
    raise _not_acceptable(SERVED)


def _not_acceptable(media_types: Iterable[str]) -> NotAcceptable:
    return NotAcceptable(f"only the following media types are accepted: {', '.join(media_types)}")


def _build_output(media_type: str, parameters: Mapping[str, str], endpoint: Endpoint) -> Output | None:
    """Returns the format of a clause in the Accept header, or None if the endpoint does not support it."""
    stream, version = parameters.get("stream", ""), parameters.get("sv", "")
    if stream and (stream != "watch" or media_type not in _STREAMED):
        return None
    if version and (version != "v1" or endpoint is Endpoint.OTHER):
        return None
    if not parameters.keys() & {"as", "g", "v"}:
        return None if media_type == PROTOBUF and endpoint is Endpoint.CUSTOM_RESOURCE else Output(media_type)
    transform, version = _TRANSFORMS.get(parameters.get("as", "")), parameters.get("v", "")
    if endpoint is Endpoint.OTHER or parameters.get("g") != "meta.k8s.io" or version not in _META_VERSIONS:
        return None
    if transform is None or (transform == "Table" and media_type == PROTOBUF):
        return None
    return Output(media_type, transform, version)


def read_media_type(request: Request) -> str:
    return request.headers.get("content-type", "").partition(";")[0].strip().lower()


def is_json(request: Request) -> bool:
    return read_media_type(request) in ("", JSON)


def decode_body(request: Request) -> Any:
    """Decodes the body to JSON values. Raises UnsupportedMediaType, BadRequest, RequestEntityTooLarge."""
    kind = read_media_type(request)
    if kind in ("", JSON):
        return decode_json(request.body)
    if kind == YAML:
        return decode_yaml(request.body)[0]
    if kind == PROTOBUF:
        check_size(request.body)
        return protobuf_body.decode(request.body)
    raise UnsupportedMediaType(
        f"the body of the request was in an unknown format - accepted media types include: {', '.join(SERVED)}"
    )


def decode_json(body: bytes) -> Any:
    """Decodes a JSON body. Raises BadRequest, RequestEntityTooLarge."""
    check_size(body)
    try:
        return orjson.loads(body)
    except orjson.JSONDecodeError as error:
        raise BadRequest(f"error decoding the body: {error}") from error


def decode_yaml(body: bytes) -> tuple[Any, list[str]]:
    """Returns the value, and a message for each key that a map contains twice.

    Raises BadRequest, RequestEntityTooLarge.
    """
    from k8sfromscratch.api.encoding import yaml_body

    check_size(body)
    return yaml_body.parse(body)


def build_yaml_error(duplicates: Sequence[str]) -> str:
    """Returns the error for requests that forbid duplicate keys (`fieldValidation=Strict`)."""
    return "yaml: unmarshal errors:" + "".join(f"\n  {message}" for message in duplicates)


def check_size(body: bytes) -> None:
    """Raises RequestEntityTooLarge if the body exceeds BODY_BYTES_MAX."""
    if len(body) > BODY_BYTES_MAX:
        raise RequestEntityTooLarge(f"Request entity too large: limit is {BODY_BYTES_MAX}")
