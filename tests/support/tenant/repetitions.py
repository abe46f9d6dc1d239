"""Cases in which one request concerns many objects or many watches."""

import base64
import random
from collections.abc import Callable, Hashable, Iterator, Mapping
from typing import NamedTuple

import orjson

from k8sfromscratch.api.objects import Object
from tests.support.recorded.generated import path_of
from tests.support.tenant.cases import FORMATS, JSON, MERGE, NAME, PROTOBUF, YAML, Answer, Case, Send
from tests.support.tenant.namespace import AT_ONCE, POD_SPEC, write

WATCHES = 200
SECRETS = 100
SECRET_BYTES_MAX = 1024**2
PODS_MAX = 30_000

_LABELS = {"name": NAME}
_SELECTOR = f"labelSelector=name%3D{NAME}"
_UNSCHEDULED = {**POD_SPEC, "schedulerName": "none"}


def _build_secrets(size_bytes: int) -> list[Object]:
    """Random data costs gzip the most time."""
    rng, length_bytes = random.Random(size_bytes), min(size_bytes * 3 // 4, SECRET_BYTES_MAX)
    return [{"data": {"a": base64.b64encode(rng.randbytes(length_bytes)).decode()}} for _ in range(SECRETS)]


def _build_pods(size_bytes: int) -> list[Object]:
    return [{"spec": _UNSCHEDULED}] * min(size_bytes // 16, PODS_MAX)


_COLLECTIONS: Mapping[str, Callable[[int], list[Object]]] = {"Secret": _build_secrets, "Pod": _build_pods}


class ManyObjects(NamedTuple):
    """Lists a collection in each format, with and without gzip, and deletes it with one request."""

    kind: str

    def __str__(self) -> str:
        return f"many objects of the kind {self.kind}"

    @property
    def subject(self) -> Hashable:
        return str(self)

    def play(self, size_bytes: int, send: Send) -> dict[str, Answer]:
        for number, obj in enumerate(_COLLECTIONS[self.kind](size_bytes)):
            metadata = {"name": f"{NAME}-{number}", "labels": _LABELS}
            write(send, "POST", path_of(self.kind), {**obj, "metadata": metadata})
        target = f"{path_of(self.kind)}?{_SELECTOR}"
        answers = {
            f"list {form} {coding}": send("GET", target, {"accept": form, "accept-encoding": coding})._replace(body=b"")
            for form in FORMATS
            for coding in ("identity", "gzip")
        }
        return {**answers, "delete all": send("DELETE", target, {}, AT_ONCE)._replace(body=b"")}


class ManyWatches(NamedTuple):
    """Creates, changes and deletes a large pod that many clients watch in one format."""

    format: str

    def __str__(self) -> str:
        return f"many watches of {self.format}"

    @property
    def subject(self) -> Hashable:
        return str(self)

    def play(self, size_bytes: int, send: Send) -> dict[str, Answer]:
        for _ in range(WATCHES):
            opened = send("GET", f"{path_of('Pod')}?watch=true&{_SELECTOR}", {"accept": self.format}, is_admin=True)
            assert opened.status == 200, f"{self}: {opened.body[:1000]!r}"
        variables = [{"name": f"n{number:06}"} for number in range(size_bytes // 60)]
        spec = {**_UNSCHEDULED, "containers": [{**POD_SPEC["containers"][0], "env": variables}]}
        body, path = orjson.dumps({"metadata": {"name": NAME, "labels": _LABELS}, "spec": spec}), path_of("Pod", NAME)
        return {
            "create": send("POST", path_of("Pod"), {"content-type": JSON}, body),
            "change": send("PATCH", path, {"content-type": MERGE}, b'{"metadata":{"annotations":{"a":"b"}}}'),
            "delete": send("DELETE", path, {}, AT_ONCE),
        }


def generate_repetitions() -> Iterator[Case]:
    yield from map(ManyObjects, _COLLECTIONS)
    # Watches have no YAML, and ask for protobuf as a stream.
    yield from (ManyWatches(f"{form};stream=watch" if form == PROTOBUF else form) for form in FORMATS if form != YAML)
