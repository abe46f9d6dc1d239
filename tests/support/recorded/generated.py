"""The generated objects that `scripts/record_objects.py` has recorded, and what both servers need before they accept them."""

import copy
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import orjson
import yaml

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.api.resource import Resource

RECORDED = Path(__file__).with_name("data")
SEEDS, OBJECTS = RECORDED / "objects.yaml", RECORDED / "objects.json"
NAMESPACE = "default"
_VOLATILE = frozenset({"uid", "creationTimestamp", "resourceVersion", "managedFields"})


class Generated(NamedTuple):
    """One recorded request, and the answer of upstream's apiserver.

    `subresource` is empty for a creation. Otherwise `sent` updates the subresource of the kind's first seed. `answer`
    is None if upstream's release does not know a field of the object.
    """

    kind: str
    subresource: str
    sent: Object
    answer: Object | None


class Seeds(NamedTuple):
    """Objects by kind. `prepared` exist before all others. `seeds` are the starts of the generator, `more` and
    `status` contain fields that it cannot find, and `later` and
    `later_status` fields that upstream's release does not have.
    """

    prepared: Mapping[str, Sequence[Object]]
    seeds: Mapping[str, Sequence[Object]]
    more: Mapping[str, Sequence[Object]]
    status: Mapping[str, Sequence[Object]]
    later: Mapping[str, Sequence[Object]]
    later_status: Mapping[str, Sequence[Object]]

    def base(self, kind: str) -> Object:
        """Returns the object of this kind whose subresources are updated."""
        return (self.seeds.get(kind) or self.later[kind])[-1]


@cache
def _parse_seeds() -> Any:
    return yaml.load(SEEDS.read_text(), Loader=yaml.CSafeLoader)


def load_seeds() -> Seeds:
    """Returns copies, which the caller may change."""
    document = _parse_seeds()
    return Seeds(
        *(
            {kind: [_named(kind, one) for one in objs] for kind, objs in document[name].items()}
            for name in Seeds._fields
        )
    )


def load_objects() -> list[Generated]:
    return [Generated(*item) for item in orjson.loads(OBJECTS.read_bytes())]


def save_objects(objects: Sequence[Generated]) -> None:
    OBJECTS.write_bytes(b"[\n" + b",\n".join(orjson.dumps(tuple(item)) for item in objects) + b"\n]\n")


def resource_of(kind: str) -> Resource:
    """Returns the first resource with this kind: v1 for Events, autoscaling/v2 for autoscalers."""
    return next(resource for resource in RESOURCES if resource.kind == kind)


def path_of(kind: str, name: str = "", subresource: str = "") -> str:
    resource = resource_of(kind)
    return resource.path(NAMESPACE if resource.namespaced else None, name or None, subresource or None)


def without_volatile(obj: Object) -> Object:
    """Returns the object without the fields that differ each time."""
    metadata = {name: value for name, value in obj["metadata"].items() if name not in _VOLATILE}
    return {**obj, "metadata": metadata}


def _named(kind: str, partial: Mapping[str, Any]) -> Object:
    resource, obj = resource_of(kind), copy.deepcopy(dict(partial))
    metadata = {"name": "a", **({"namespace": NAMESPACE} if resource.namespaced else {}), **obj.pop("metadata", {})}
    return {"apiVersion": resource.api_version, "kind": kind, "metadata": metadata, **obj}


def all_objects(by_kind: Mapping[str, Sequence[Object]]) -> Iterator[tuple[str, Object]]:
    for kind, objs in by_kind.items():
        for obj in objs:
            yield kind, obj
