"""The objects and users of the test. The limits of each user are written here by hand, independently of RBAC.

Each object has a mark that names it. Requests contain no marks, so a mark in an answer comes from the store.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from k8sfromscratch.api import registry
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource

HOME = "shop"
NAMESPACES = ("bank", HOME, "shop-2", "zoo")
"""The keys of the others come before and after those of HOME, and one name begins with it."""
THINGS = Resource("example.com", "v1", "Thing", "things", subresources=("status",), custom=True)
PLANETS = Resource("example.com", "v1", "Planet", "planets", False, subresources=("status",), custom=True)
BOOTSTRAP_TOKEN = "abcdef.0123456789abcdef"

_MARK = re.compile(rb"mark--([a-z]+)--([a-z]+(?:-2)?)?--([a-z]+(?:-2)?)--x")
_RBAC = "rbac.authorization.k8s.io"
_POD = {"containers": [{"name": "c", "image": "i"}], "serviceAccountName": "one"}
_SELECTOR = {"matchLabels": {"app": "a"}}
_ACCESS = {"accessModes": ["ReadWriteOnce"]}
CONTENTS: Mapping[Resource, Object] = {
    registry.NAMESPACES: {},
    # Admission adds this taint, and rejects a node's update of its status without it.
    registry.NODES: {"spec": {"taints": [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]}},
    registry.CLUSTER_ROLES: {},
    registry.PERSISTENT_VOLUMES: {"spec": {**_ACCESS, "capacity": {"storage": "1"}, "hostPath": {"path": "/none"}}},
    registry.SERVICE_ACCOUNTS: {},
    registry.SECRETS: {},
    registry.CONFIG_MAPS: {},
    registry.PODS: {"spec": _POD},
    registry.SERVICES: {"spec": {"clusterIP": "None", "ports": [{"port": 80}]}},
    registry.PERSISTENT_VOLUME_CLAIMS: {"spec": {**_ACCESS, "resources": {"requests": {"storage": "1"}}}},
    registry.DEPLOYMENTS: {
        "spec": {"selector": _SELECTOR, "template": {"metadata": {"labels": {"app": "a"}}, "spec": _POD}}
    },
    registry.LEASES: {},
    registry.EVENTS: {},
    registry.ROLES: {},
    registry.ROLE_BINDINGS: {"roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": "view"}},
    THINGS: {},
    PLANETS: {},
}


class Place(NamedTuple):
    """The identity of an object."""

    resource: str
    namespace: str
    name: str

    @property
    def mark(self) -> str:
        return f"mark--{self.resource}--{self.namespace}--{self.name}--x"


def find_marks(answer: bytes) -> set[Place]:
    return {Place(*(part.decode() for part in parts)) for parts in set(_MARK.findall(answer))}


class User(NamedTuple):
    may_read: Callable[[Place], bool] = lambda place: False
    may_change: Callable[[Place], bool] = lambda place: False


def _is_home(place: Place) -> bool:
    return place.namespace == HOME or place == ("namespaces", "", HOME)


def _is_viewed(place: Place) -> bool:
    return _is_home(place) and place.resource not in ("secrets", "roles", "rolebindings", "leases", "things")


def _is_edited(place: Place) -> bool:
    return place.namespace == HOME and place.resource not in ("roles", "rolebindings", "things")


def _is_named(place: Place) -> bool:
    return place[1:] == (HOME, "one")


def _is_of_node(place: Place) -> bool:
    return place.resource == "events" or place in (("nodes", "", "one"), ("pods", HOME, "one"))


def _is_read_by_node(place: Place) -> bool:
    is_of_pod = _is_named(place) and place.resource in ("secrets", "serviceaccounts")
    return is_of_pod or _is_of_node(place) or place.resource == "services"


USERS: Mapping[str, User] = {
    "anonymous": User(),
    "bootstrap": User(),
    "view": User(_is_viewed),
    "edit": User(lambda place: _is_viewed(place) or _is_edited(place), _is_edited),
    "admin": User(_is_home, lambda place: place.namespace == HOME),
    "cluster-admin": User(_is_home, _is_home),
    "lister": User(_is_home),
    "watcher": User(_is_home),
    "named": User(_is_named, _is_named),
    "named-everywhere": User(lambda place: place.name == "one"),
    "node": User(_is_read_by_node, _is_of_node),
    "impersonator": User(_is_viewed),
}
"""Most users have the ClusterRole of the same name, in HOME."""
TOKENS = "".join(
    [
        "admin-token,root,root,system:masters\n",
        "token-of-node,system:node:one,node,system:nodes\n",
        *(f"token-of-{user},{user},{user}\n" for user in USERS if user not in ("anonymous", "bootstrap", "node")),
    ]
)


def build_object(resource: Resource, namespace: str, name: str, **fields: object) -> Object:
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    content = (
        {"involvedObject": {"namespace": namespace}} if resource is registry.EVENTS else CONTENTS.get(resource, {})
    )
    return {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, **content, **fields}


def list_objects() -> Iterator[tuple[Resource, Object]]:
    """Yields all objects in the order of their creation."""
    yield from map(_define, (THINGS, PLANETS))
    for resource in CONTENTS:
        for namespace in NAMESPACES if resource.namespaced else ("",):
            for name in (*NAMESPACES, "hidden") if resource is registry.NAMESPACES else ("one", "two", "hidden"):
                yield resource, _build_marked(resource, Place(resource.plural, namespace, name))
    yield from _list_rights()


def _build_marked(resource: Resource, place: Place) -> Object:
    # Tables and errors contain only the names of objects, so some names are marks too.
    obj = build_object(resource, place.namespace, place.mark if place.name == "hidden" else place.name)
    obj["metadata"] |= {"annotations": {"mark": place.mark}, "labels": {"all": "yes"}}
    if resource is registry.PODS and place.name != "two":
        volumes = [{"name": "v", "secret": {"secretName": "one"}}]
        obj["spec"] = {**_POD, "nodeName": "one" if _is_named(place) else "two", "volumes": volumes}
    return obj


def _define(custom: Resource) -> tuple[Resource, Object]:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": custom.group,
        "scope": "Namespaced" if custom.namespaced else "Cluster",
        "names": {"plural": custom.plural, "kind": custom.kind},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}],
    }
    definitions = registry.CUSTOM_RESOURCE_DEFINITIONS
    return definitions, build_object(definitions, "", custom.group_resource, spec=spec)


def _list_rights() -> Iterator[tuple[Resource, Object]]:
    def bind(user: str, role: str, namespace: str) -> tuple[Resource, Object]:
        resource = registry.ROLE_BINDINGS if namespace else registry.CLUSTER_ROLE_BINDINGS
        reference, subjects = {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role}, [{"kind": "User", "name": user}]
        return resource, build_object(resource, namespace, f"{user}-{role}", roleRef=reference, subjects=subjects)

    for user, namespace, rule in (
        ("lister", HOME, {"verbs": ["list"]}),
        ("watcher", HOME, {"verbs": ["watch"]}),
        ("named", HOME, {"verbs": ["*"], "resourceNames": ["one"]}),
        ("named-everywhere", "", {"verbs": ["get", "list", "watch"], "resourceNames": ["one"]}),
        ("impersonator", "", {"verbs": ["impersonate"], "resources": ["users"], "resourceNames": ["view"]}),
    ):
        rules = [{"apiGroups": ["*"], "resources": ["*"], **rule}]
        yield registry.CLUSTER_ROLES, build_object(registry.CLUSTER_ROLES, "", user, rules=rules)
        yield bind(user, user, namespace)
    # No controller aggregates the default roles, so their users get the parts.
    levels = ("view", "edit", "admin")
    for count, user in enumerate(levels, 1):
        yield from (bind(user, f"system:aggregate-to-{part}", HOME) for part in levels[:count])
    yield bind("cluster-admin", "cluster-admin", HOME)
    token_id, secret = BOOTSTRAP_TOKEN.split(".")
    yield bind(f"system:bootstrap:{token_id}", "system:node-bootstrapper", "")
    data = {"token-id": token_id, "token-secret": secret, "usage-bootstrap-authentication": "true"}
    fields = {"type": "bootstrap.kubernetes.io/token", "stringData": data}
    yield registry.SECRETS, build_object(registry.SECRETS, "kube-system", f"bootstrap-token-{token_id}", **fields)
