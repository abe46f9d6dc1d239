"""The cases: their dimensions, their names, and the generator.

A name contains one value of each dimension, and then the options:

    list.yaml.deep.http2.never.many.gzip.selector
    verb format shape protocol speed crowd options…
"""

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

JSON = "application/json"
YAML = "application/yaml"
PROTOBUF = "application/vnd.kubernetes.protobuf"


@dataclass(frozen=True)
class Format:
    media_type: str
    kind: str = ""
    """The kind of meta.k8s.io to which the apiserver converts the objects."""
    included: str = "Object"
    """The part of each object that the response contains: Object, Metadata or None."""


@dataclass(frozen=True)
class Shape:
    """`count` objects with the same content. They are ConfigMaps, or custom resources that are read in `version`."""

    count: int
    build_content: Callable[[], dict[str, Any]]
    version: str = ""
    decoded_mb: int = 0
    """The memory for decoding one object with very many values. No budget limits it: see `component_base.http.budget`."""
    is_cheap_to_write: bool = False


def _build_random_text() -> str:
    """Returns 1 MB that gzip can only halve, so that a compressed response still waits for its client."""
    return random.Random(0).randbytes(500_000).hex()


def _build_deep_content() -> dict[str, Any]:
    """Returns 300 KB that become 60 MB with indentation."""
    value: Any = [0] * 150_000
    for _ in range(200):
        value = {"a": value}
    return {"spec": value}


SHAPES: Mapping[str, Shape] = {
    "strings": Shape(24, lambda: {"data": {"a": _build_random_text()}}, is_cheap_to_write=True),
    "escapes": Shape(24, lambda: {"data": {"a": '\x01"\\\n <é\u2028😀' * 40_000}}, is_cheap_to_write=True),
    "annotations": Shape(96, lambda: {"metadata": {"annotations": {"a": "x" * 250_000}}}, is_cheap_to_write=True),
    "small": Shape(4000, lambda: {"data": {f"key-{number}": "x" * 1000 for number in range(5)}}),
    "keys": Shape(12, lambda: {"data": {f"k{number}": "" for number in range(20_000)}}, decoded_mb=20),
    "converted": Shape(24, lambda: {"spec": {"text": "x" * 1_000_000}}, "v2", is_cheap_to_write=True),
    "items": Shape(8, lambda: {"spec": {"items": [{}] * 100_000}}, "v1", decoded_mb=20),
    "deep": Shape(2, _build_deep_content, "v1", decoded_mb=20),
}
FORMATS: Mapping[str, Format] = {
    "json": Format(JSON),
    "yaml": Format(YAML),
    "protobuf": Format(PROTOBUF),
    "table": Format(JSON, "Table", "Metadata"),
    "table-none": Format(JSON, "Table", "None"),
    "table-object": Format(JSON, "Table"),
    "table-yaml": Format(YAML, "Table"),
    "metadata": Format(JSON, "PartialObjectMetadata", "Metadata"),
    "metadata-protobuf": Format(PROTOBUF, "PartialObjectMetadata", "Metadata"),
}
OBJECT_VERBS = ("get", "create", "update", "patch")
LIST_VERBS = ("list", "list-continued", "list-exact", "deletecollection")
WATCH_VERBS = ("watch", "watch-list", "watch-old", "watch-new")
"""They begin with all objects, with `sendInitialEvents`, before the last writes, and at the present revision."""
PROTOCOLS = ("http1", "http2", "http2-window", "websocket")
"""With `http2-window`, the client always reads its socket, and limits the speed with the windows of its streams."""
SPEEDS = ("fast", "trickle", "head", "never")
"""With `head`, the client stops when it has the head of the response."""
CROWDS = ("one", "many", "users")
"""One client, many clients of one user, and as many clients of four users."""
OPTIONS = ("pretty", "gzip", "selector", "limit", "dry", "replaced")
"""`dry` is a dry run. With `replaced`, all objects change after each client's request."""
_DIMENSIONS = ((*OBJECT_VERBS, *LIST_VERBS, *WATCH_VERBS), tuple(FORMATS), tuple(SHAPES), PROTOCOLS, SPEEDS, CROWDS)


@dataclass(frozen=True)
class Case:
    verb: str
    format: str
    shape: str
    protocol: str
    speed: str
    crowd: str
    options: tuple[str, ...]

    @property
    def name(self) -> str:
        return ".".join((self.verb, self.format, self.shape, self.protocol, self.speed, self.crowd, *self.options))

    @property
    def is_watch(self) -> bool:
        return self.verb in WATCH_VERBS

    @property
    def is_single_fast_reader(self) -> bool:
        return self.crowd == "one" and self.speed == "fast"

    @property
    def is_deleting(self) -> bool:
        return self.verb == "deletecollection" and "dry" not in self.options

    @property
    def is_writing(self) -> bool:
        """Whether the case changes stored objects. Its `update` sends an object as it is."""
        return "replaced" in self.options or self.is_deleting or (self.verb == "patch" and "dry" not in self.options)

    def find_conflict(self) -> str:
        """Returns why the values do not fit together, or an empty string."""
        shape = SHAPES[self.shape]
        is_replaced = "replaced" in self.options
        is_dry = "dry" in self.options
        conflicts = {
            "watches have no YAML": self.is_watch and FORMATS[self.format].media_type == YAML,
            "custom resources have no protobuf": self.format == "protobuf" and bool(shape.version),
            "only watches have WebSockets": self.protocol == "websocket" and not self.is_watch,
            "only collections have selectors": "selector" in self.options and self.verb in OBJECT_VERBS,
            "only lists have a limit": "limit" in self.options and not self.verb.startswith("list"),
            "only writes have dry runs": is_dry and self.verb not in ("create", "update", "patch", "deletecollection"),
            "new objects would count as growth, so create needs dry": self.verb == "create" and not is_dry,
            "replaced needs a collection": is_replaced and self.verb in OBJECT_VERBS,
            "replaced needs several clients that are behind": is_replaced
            and (self.crowd == "one" or self.speed == "fast"),
            "watch-new has no events without replaced": self.verb == "watch-new" and not is_replaced,
            "only one client can delete the objects": self.is_deleting and self.crowd != "one" and not is_replaced,
            "writing this shape takes too long": self.is_writing and not shape.is_cheap_to_write,
        }
        return next((reason for reason, applies in conflicts.items() if applies), "")


def parse_case(name: str) -> Case:
    """Returns the case with this name. Raises ValueError."""
    verb, format, shape, protocol, speed, crowd, *options = words = name.split(".")
    for word, known in zip(words, (*_DIMENSIONS, *[OPTIONS] * len(options)), strict=True):
        if word not in known:
            raise ValueError(f"{name}: {word} is not one of {', '.join(known)}")
    case = Case(verb, format, shape, protocol, speed, crowd, tuple(options))
    if conflict := case.find_conflict():
        raise ValueError(f"{name}: {conflict}")
    return case


def generate_case(seed: int) -> Case:
    """Returns a random case. All verbs are equally likely."""
    rng = random.Random(seed)
    verb = rng.choice(_DIMENSIONS[0])
    while True:
        format, shape, protocol, speed, crowd = (rng.choice(values) for values in _DIMENSIONS[1:])
        options = tuple(option for option in OPTIONS if rng.random() < 0.35)
        case = Case(verb, format, shape, protocol, speed, crowd, options)
        if not case.find_conflict():
            return case
