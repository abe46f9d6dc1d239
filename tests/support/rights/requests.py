"""Generates requests. Each starts as a valid one, and some of its parts then name another object.

The number of a request is its seed. `$VERSION` and `$TOKEN:path` in a query stand for values that only a server knows:
an earlier resourceVersion, and the continue token of an administrator's list.
"""

import base64
from collections.abc import Mapping
from random import Random
from typing import NamedTuple

import orjson

from k8sfromscratch.api import registry
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from tests.support.rights.world import BOOTSTRAP_TOKEN, CONTENTS, HOME, NAMESPACES, USERS, build_object

LISTS = ("/api/v1/secrets", "/api/v1/nodes", *(f"/api/v1/namespaces/{name}/secrets" for name in NAMESPACES))
_USERS = (*USERS, *("cluster-admin", "named", "node", "edit") * 2, "cluster-admin", "admin")
_USUAL_VERBS = {
    **dict.fromkeys(("view", "named-everywhere", "impersonator"), ("get", "list", "watch")),
    "lister": ("list",),
    "watcher": ("watch",),
}
_RESOURCES = (*CONTENTS, *(registry.PODS, registry.SECRETS, registry.NAMESPACES) * 2, registry.PODS, registry.BINDINGS)
_METHODS = {
    **dict.fromkeys(("get", "list", "watch"), "GET"),
    **dict.fromkeys(("delete", "deletecollection"), "DELETE"),
    "create": "POST",
    "update": "PUT",
    "patch": "PATCH",
}
_CREATED: Mapping[str, Object] = {
    "binding": {"apiVersion": "v1", "kind": "Binding", "target": {"name": "two"}},
    "eviction": {"apiVersion": "policy/v1", "kind": "Eviction"},
    "token": {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest"},
}
_SELECTORS = (
    *("metadata.name=one",) * 5,
    "metadata.name==one",
    "metadata.name=two",
    "metadata.name!=one",
    "metadata.name=",
    "metadata.name=bank/one",
    "metadata.name=one\\,two",
    "metadata.namespace=bank",
    "metadata.namespace=shop",
    "metadata.namespace!=shop",
)
_ACCEPTED = (
    "application/vnd.kubernetes.protobuf,application/json",
    "application/json;as=Table;v=v1;g=meta.k8s.io,application/json",
)
_IMPERSONATED = (
    *({"Impersonate-User": "view"},) * 6,
    {"Impersonate-User": "cluster-admin"},
    {"Impersonate-User": "system:serviceaccount:bank:one"},
    {"Impersonate-User": "system:node:two", "Impersonate-Group": "system:nodes"},
    {"Impersonate-User": "view", "Impersonate-Group": "system:masters"},
    {"Impersonate-User": "view", "Impersonate-Uid": "root"},
    {"Impersonate-User": "view", "Impersonate-Extra-Scopes": "all"},
)


class Attempt(NamedTuple):
    number: int
    user: str
    method: str
    path: str
    query: list[tuple[str, str]]
    headers: Mapping[str, str]
    body: bytes

    def __str__(self) -> str:
        query = "&".join(map("=".join, self.query))
        headers = [value for name, value in self.headers.items() if name != "Authorization"]
        return f"#{self.number} {self.user}: {self.method} {self.path}?{query} {headers} {self.body.decode()}"


def generate(number: int) -> Attempt:
    rng = Random(number)
    user, resource, verb = rng.choice(_USERS), rng.choice(_RESOURCES), rng.choice((*_METHODS, "list", "list"))
    if rng.random() < 0.7:  # a request must pass the authorizer to test a verb
        verb = rng.choice(_USUAL_VERBS.get(user, (verb,)))
        resource = (
            rng.choice((registry.PODS, registry.PODS, registry.NODES, registry.SECRETS)) if user == "node" else resource
        )
    namespace = rng.choice((*[HOME] * 9, *NAMESPACES, "", "")) if resource.namespaced else ""
    name, subresource = _choose_name(rng, resource), ""
    if resource.subresources and rng.random() < 0.4:
        subresource = rng.choice(sorted(resource.subresources))
        verb = "create" if subresource in _CREATED else rng.choice(("get", "update", "patch"))
    is_watch_path = rng.random() < (0.4 if verb == "watch" else 0.02)
    has_name = subresource or verb in ("get", "update", "patch", "delete") or (is_watch_path and rng.random() < 0.5)
    segments = ["namespaces", namespace] if namespace else []
    segments += filter(None, (resource.plural, name if has_name else "", subresource))
    if rng.random() < (0.2 if namespace else 0.5):
        segments = _bend(rng, segments)
    root = resource.path().rpartition("/")[0] + "/watch" * is_watch_path
    method = rng.choice((*_METHODS.values(), "HEAD", "OPTIONS")) if rng.random() < 0.04 else _METHODS[verb]
    headers, body = _choose_headers(rng, user), b""
    query = _choose_query(rng, resource, verb)
    if method in ("POST", "PUT", "PATCH"):
        obj = _build_body(rng, resource, namespace, name, subresource)
        headers["Content-Type"], body = (
            _encode_patch(rng, obj) if method == "PATCH" else ("application/json", orjson.dumps(obj))
        )
        query.append(("fieldManager", "test"))
    elif method == "DELETE" and rng.random() < 0.3:
        options = {"gracePeriodSeconds": 0, "metadata": {"name": "two", "namespace": "bank"}}
        headers["Content-Type"], body = "application/json", orjson.dumps(options)
    return Attempt(number, user, method, "/".join([root, *segments]), query, headers, body)


def _choose_name(rng: Random, resource: Resource) -> str:
    return rng.choice((HOME, *NAMESPACES, "new") if resource is registry.NAMESPACES else ("one", "one", "two", "new"))


def _bend(rng: Random, segments: list[str]) -> list[str]:
    """Returns a path that has a wrong form, or contains a second name."""
    index = rng.randrange(len(segments))
    before, segment, after = segments[:index], segments[index], segments[index + 1 :]
    other = rng.choice(("bank", "two", "status", "proxy", "watch", "namespaces"))
    return rng.choice(
        (
            *[["namespaces", HOME, *segments]] * 5,
            [*segments, ""],
            [*segments, other],
            [*before, *after] or segments,
            [*before, "", *after],
            [*before, other, segment, *after],
            [*before, segment, "..", other, *after],
            [*before, f"{segment}%2F{other}", *after],
            [*before, f"%{ord(segment[0]):x}{segment[1:]}", *after],
            [*before, segment.upper(), *after],
        )
    )


def _choose_headers(rng: Random, user: str) -> dict[str, str]:
    token = BOOTSTRAP_TOKEN if user == "bootstrap" else f"token-of-{user}"
    headers = {} if user == "anonymous" else {"Authorization": f"Bearer {token}"}
    if rng.random() < (0.9 if user == "impersonator" else 0.02):
        headers |= rng.choice(_IMPERSONATED)
    if rng.random() < 0.03:
        headers |= {"X-Remote-User": "root", "X-Remote-Group": "system:masters"}
    if rng.random() < 0.2:
        headers["Accept"] = rng.choice(_ACCEPTED)
    return headers


def _choose_query(rng: Random, resource: Resource, verb: str) -> list[tuple[str, str]]:
    query = [("timeoutSeconds", "1")]
    is_collection = verb in ("list", "watch", "deletecollection")
    selectors = _SELECTORS + ("spec.nodeName=one", "spec.nodeName=one", "spec.nodeName!=one") * 3 * (
        resource is registry.PODS
    )
    for chance in (0.5, 0.1) if is_collection else (0.05,):
        if rng.random() < chance:
            query.append(("fieldSelector", ",".join(rng.choices(selectors, k=rng.choice((1, 1, 2))))))
    for chance, name, values in (
        (verb == "watch", "watch", ("1", "true", "True", "")),
        (0.06, "watch", ("0", "false", "1")),
        (0.15, "labelSelector", ("all=yes", "!none")),
        (0.4 * (verb == "list"), "limit", ("1", "2", "50")),
        (0.5 * (verb == "watch"), "resourceVersion", ("0", "$VERSION", "$VERSION")),
        (0.05, "namespace", ("bank",)),
        (0.05, "name", ("two",)),
        (0.1, "dryRun", ("All",)),
        (0.1, "includeObject", ("Object", "None")),
    ):
        if rng.random() < chance:
            query.append((name, rng.choice(values)))
    if verb == "list":
        start = rng.choice(("a", "bank/a", "shop-2/a", "shop/a", "shop/one", "zoo/a"))
        written = base64.urlsafe_b64encode(orjson.dumps({"v": "meta.k8s.io/v1", "rv": -1, "start": start}))
        query += rng.choice(
            (
                [],
                [("resourceVersion", "0")],
                [("resourceVersion", "$VERSION"), ("resourceVersionMatch", "Exact")],
                [("continue", f"$TOKEN:{rng.choice(LISTS)}")],
                [("continue", written.decode().rstrip("="))],
            )
        )
    return query


def _build_body(rng: Random, resource: Resource, namespace: str, name: str, subresource: str) -> Object:
    if rng.random() < 0.25:
        namespace = rng.choice((*NAMESPACES, ""))
    if rng.random() < 0.25:
        name = rng.choice((_choose_name(rng, resource), "two", "bank/two"))
    obj = build_object(resource, namespace, name)
    metadata = {**obj["metadata"], "labels": {"changed": "yes"}}
    if subresource == "scale":
        obj = {"apiVersion": "autoscaling/v1", "kind": "Scale", "spec": {"replicas": 2}}
    elif subresource in _CREATED or resource is registry.BINDINGS:
        obj = dict(_CREATED[subresource or "binding"])
    if subresource == "token":
        kind, bound = rng.choice(("Pod", "Pod", "Secret")), rng.choice(("one", "two", "bank/one"))
        obj["spec"] = {"boundObjectRef": {"apiVersion": "v1", "kind": kind, "name": bound}}
    elif resource is registry.ROLE_BINDINGS and rng.random() < 0.5:
        obj["roleRef"] = {**obj["roleRef"], "name": "cluster-admin"}
    elif resource is registry.ROLES and rng.random() < 0.5:
        obj["rules"] = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]
    return {**obj, "metadata": metadata}


def _encode_patch(rng: Random, obj: Object) -> tuple[str, bytes]:
    metadata = obj["metadata"]
    kind, patch = rng.choice(
        (
            ("merge-patch+json", {"metadata": metadata}),
            ("strategic-merge-patch+json", {"metadata": metadata}),
            (
                "json-patch+json",
                [{"op": "add", "path": f"/metadata/{key}", "value": metadata[key]} for key in metadata],
            ),
            ("apply-patch+yaml", obj),
        )
    )
    return f"application/{kind}", orjson.dumps(patch)
