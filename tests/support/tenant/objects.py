"""Generates cases with large objects: each list, map and string of the kinds that the tenant can create.

    schema ─► place ─► a valid object with this place ─► grown to a size ─► created ─► changed ─► listed ─► deleted

The valid objects are those that upstream has accepted (`tests.support.recorded.generated`). The cases take turns in the
encoding of the creation, the verb of the change, and the format of the list, so that each pair of them occurs.
"""

from collections import Counter
from collections.abc import Hashable, Iterator, Mapping
from typing import NamedTuple

import orjson

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.decode import check, field_schema
from tests.support.recorded.generated import load_objects, load_seeds, path_of, resource_of
from tests.support.tenant.cases import CHANGES, ENCODINGS, FORMATS, JSON, NAME, Answer, Send
from tests.support.tenant.namespace import AT_ONCE, LABELS, Rights, remove
from tests.support.tenant.places import Place, choose_encoding, encode, grow, list_places

_RELATIONS: Mapping[str, Mapping[str, Object]] = {
    "Pod": {"metadata": {"labels": LABELS}},
    "Service": {"spec": {"selector": LABELS}},
    "PodDisruptionBudget": {"spec": {"selector": {"matchLabels": LABELS}}},
}
"""Default values that connect an object to the others of the namespace, so that controllers have work with it."""


class ObjectCase(NamedTuple):
    """One place of a kind."""

    kind: str
    place: Place
    encoding: str
    change: str
    format: str

    def __str__(self) -> str:
        return f"{self.kind} {self.place}"

    @property
    def subject(self) -> Hashable:
        return self.place.field, self.place.shape

    def play(self, size_bytes: int, send: Send) -> dict[str, Answer]:
        collection, path = f"{path_of(self.kind)}?fieldManager=tenant", path_of(self.kind, NAME)
        first, second = grow(self.place, size_bytes), grow(self.place, size_bytes, is_changed=True)
        created = send("POST", collection, {"content-type": self.encoding}, encode(self.place, first, self.encoding))
        answers = {f"create {self.encoding}": created}
        if created.status != 201:
            created = send("POST", collection, {"content-type": JSON}, orjson.dumps(self.place.base), is_admin=True)
        if created.status != 201:
            assert b"PodSecurity" in created.body, f"{self}: {created.body!r}"
            return answers
        if self.change == JSON:
            # A controller can have changed the object, or deleted it because its owners do not exist.
            present = orjson.loads(send("GET", path, {}, is_admin=True).body)
            second["metadata"]["resourceVersion"] = present["metadata"].get("resourceVersion", "")
        method, body = "PUT" if self.change == JSON else "PATCH", encode(self.place, second, self.change)
        answers[f"change {self.change}"] = send(
            method, f"{path}?fieldManager=tenant", {"content-type": self.change}, body
        )
        answers[f"list {self.format}"] = send("GET", collection, {"accept": self.format})
        answers["delete"] = send("DELETE", path, {}, AT_ONCE)
        remove(path, send)
        return answers


def generate_object_cases(rights: Rights) -> Iterator[ObjectCase]:
    """Yields the cases of all kinds that the tenant can create, always in the same order."""
    recorded = [item for item in load_objects() if not item.subresource]
    numbers = Counter[str]()
    for kind in load_seeds().seeds:
        resource = resource_of(kind)
        if "create" not in rights.get((resource, ""), ()):
            continue
        objs = [_relate(kind, check(resource, item.sent)[0]) for item in recorded if item.kind == kind]
        for place in list_places(field_schema(resource), objs):
            encoding, change, form = (each[numbers[place.shape] % len(each)] for each in (ENCODINGS, CHANGES, FORMATS))
            yield ObjectCase(kind, place, choose_encoding(place, encoding), change, form)
            numbers[place.shape] += 1


def _relate(kind: str, obj: Object) -> Object:
    related = {**obj, **{part: {**values, **obj.get(part, {})} for part, values in _RELATIONS.get(kind, {}).items()}}
    if kind == "Job" and (template := related.get("spec", {}).get("template")):
        # The pod ends at once. The work of a later end would count for another step.
        metadata = template.get("metadata", {})
        annotations = {**metadata.get("annotations", {}), "k8sfromscratch.io/simulated-run-s": "0"}
        related["spec"] = {
            **related["spec"],
            "template": {**template, "metadata": {**metadata, "annotations": annotations}},
        }
    return {**related, "metadata": {**related["metadata"], "name": NAME}}
