"""Generates cases with large bodies that are not stored: those of subresources, reviews and deletions.

The tenant's rights name the requests, and the schema of each body names its places. A new right to write a subresource
or a review raises KeyError until `_BODIES` has a valid body for it.
"""

import itertools
from collections.abc import Hashable, Iterator, Mapping
from contextlib import contextmanager
from typing import NamedTuple

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.decode import field_schema
from k8sfromscratch.api.subresource_kinds import describe_subresource
from tests.support.recorded.generated import NAMESPACE, load_seeds, resource_of
from tests.support.tenant.cases import CHANGES, ENCODINGS, FORMATS, NAME, Answer, Send
from tests.support.tenant.namespace import NODE, Rights, remove, write
from tests.support.tenant.places import Place, choose_encoding, encode, grow, list_places

CONNECTIONS = ("attach", "exec", "log", "portforward", "proxy")
"""Subresources whose options are in the query."""
METHODS = {"create": "POST", "update": "PUT", "patch": "PATCH", "delete": "DELETE", "deletecollection": "DELETE"}
SEEDS = load_seeds().seeds

_METADATA = {"metadata": {"name": NAME, "namespace": NAMESPACE}}
_BODIES: Mapping[str, Object] = {
    "DeleteOptions": {"propagationPolicy": "Background"},
    "Eviction": _METADATA,
    "Scale": {**_METADATA, "spec": {"replicas": 0}},
    "TokenRequest": {"spec": {"audiences": ["a"]}},
    "SelfSubjectAccessReview": {"spec": {"resourceAttributes": {"verb": "get", "resource": "pods"}}},
    "SelfSubjectRulesReview": {"spec": {"namespace": NAMESPACE}},
    "SelfSubjectReview": {},
}


class BodyCase(NamedTuple):
    """One place in the body of a request."""

    resource: Resource
    subresource: str
    verb: str
    place: Place
    content_type: str
    format: str

    def __str__(self) -> str:
        return f"{name_request(self.resource, self.subresource, self.verb)} {self.place}"

    @property
    def subject(self) -> Hashable:
        return self.place.base["kind"], self.place.field, self.place.shape

    def play(self, size_bytes: int, send: Send) -> dict[str, Answer]:
        body = encode(self.place, grow(self.place, size_bytes), self.content_type)
        headers = {"content-type": self.content_type, "accept": self.format}
        with create_target(self.resource, self.subresource, self.verb, send) as target:
            return {self.content_type: send(METHODS[self.verb], target, headers, body)}


def generate_body_cases(rights: Rights) -> Iterator[BodyCase]:
    """Yields the cases of all writes whose body is not an object to store."""
    formats, encodings, patch_types = (itertools.cycle(each) for each in (FORMATS, ENCODINGS, CHANGES[1:]))
    for (resource, subresource), verbs in rights.items():
        kind, group, version, served = describe_subresource(resource, subresource)
        for verb in verbs:
            if (
                verb not in METHODS
                or subresource in CONNECTIONS
                or verb not in (served if subresource else resource.verbs)
            ):
                continue
            if verb in ("delete", "deletecollection") and resource.kind in SEEDS:
                names = "v1", "DeleteOptions"
            elif subresource or resource.kind not in SEEDS:
                names = f"{group}/{version}".lstrip("/"), kind
            else:
                continue
            base = {"apiVersion": names[0], "kind": names[1], **_BODIES[names[1]]}
            for place in list_places(field_schema(names), [base]):
                content_type = next(patch_types) if verb == "patch" else choose_encoding(place, next(encodings))
                yield BodyCase(resource, subresource, verb, place, content_type, next(formats))


def name_request(resource: Resource, subresource: str, verb: str) -> str:
    return f"{verb} {resource.group_resource}/{subresource}".rstrip("/")


@contextmanager
def create_target(resource: Resource, subresource: str, verb: str, send: Send) -> Iterator[str]:
    """Yields the path and query of a request. While the block runs, a small object exists if the verb needs one."""
    collection, seeded = resource.path(NAMESPACE), resource_of(resource.kind)
    if verb == "create" and not subresource:
        yield f"{collection}?fieldManager=tenant"
    else:
        seed = SEEDS[resource.kind][0]
        bound = {"spec": {**seed["spec"], "nodeName": NODE}} if resource.kind == "Pod" and subresource else {}
        write(send, "POST", seeded.path(NAMESPACE), {**seed, **_METADATA, **bound})
        is_collection = verb in ("list", "watch", "deletecollection")
        path = collection if is_collection else resource.path(NAMESPACE, NAME, subresource or None)
        # The selector protects the other objects of the namespace.
        yield f"{path}?fieldSelector=metadata.name={NAME}" if is_collection else f"{path}?fieldManager=tenant"
    if resource.kind in SEEDS:
        remove(seeded.path(NAMESPACE, NAME), send)
