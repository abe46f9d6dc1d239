"""Converts the setting `users` to objects of RBAC. Each has the label `LABEL`, by which a deployment finds earlier ones."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Protocol

from k8sfromscratch.api.objects import Object, annotations_of

LABEL = "k8sfromscratch.io/users"
OWNER = "k8sfromscratch.io/user"
"""An annotation with the user's name, which a label could not contain."""
GROUP = "rbac.authorization.k8s.io"
PLURALS = {"ClusterRoleBinding": "clusterrolebindings", "RoleBinding": "rolebindings", "Role": "roles"}
RECORD: Object = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {"name": "last-deployment", "namespace": "kube-system"},
}
"""The only object that the role `plan` can read. `history.published` describes it."""
PLAN_ROLE = "kfs:plan"


class Entry(Protocol):
    @property
    def name(self) -> str: ...

    @property
    def role(self) -> str: ...

    @property
    def namespaces(self) -> Sequence[str]: ...


def build_objects(users: Sequence[Entry]) -> list[Object]:
    objects = {identify(manifest): manifest for user in users for manifest in _grant(user)}
    return list(objects.values())


def _grant(user: Entry) -> Iterator[Object]:
    if user.role == "plan":
        namespace = RECORD["metadata"]["namespace"]
        names = [RECORD["metadata"]["name"]]
        rule = {"apiGroups": [""], "resources": ["secrets"], "resourceNames": names, "verbs": ["get"]}
        yield _build("Role", PLAN_ROLE, namespace) | {"rules": [rule]}
        yield _bind(user, "Role", PLAN_ROLE, namespace)
    elif user.namespaces:
        yield from (_bind(user, "ClusterRole", user.role, namespace) for namespace in user.namespaces)
    else:
        yield _bind(user, "ClusterRole", "cluster-admin" if user.role == "admin" else user.role, "")


def _bind(user: Entry, kind: str, role: str, namespace: str) -> Object:
    """The name contains the role, because the role of a binding cannot change."""
    binding = _build("RoleBinding" if namespace else "ClusterRoleBinding", f"kfs:{user.name}:{user.role}", namespace)
    binding["metadata"]["annotations"] = {OWNER: user.name}
    return binding | {
        "roleRef": {"apiGroup": GROUP, "kind": kind, "name": role},
        "subjects": [{"apiGroup": GROUP, "kind": "User", "name": user.name}],
    }


def _build(kind: str, name: str, namespace: str) -> Object:
    metadata = {"name": name, "labels": {LABEL: "true"}, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": metadata}


def identify(manifest: Object) -> tuple[str, str, str]:
    return manifest["kind"], manifest["metadata"].get("namespace", ""), manifest["metadata"]["name"]


def find_owner(manifest: Object) -> str:
    """Returns the name of a binding's user, or "" for the role."""
    return str(annotations_of(manifest).get(OWNER, ""))


def compare(wanted: Iterable[Object], live: Iterable[Object]) -> tuple[list[Object], list[Object]]:
    """Returns the manifests to write, and the live objects to delete first. A binding with another role is in both."""
    present = {identify(found): found for found in live}
    writes = []
    for manifest in wanted:
        found = present.get(identify(manifest), {})
        if any(found.get(field) != manifest.get(field) for field in ("roleRef", "subjects", "rules")):
            writes.append(manifest)
        if found.get("roleRef") == manifest.get("roleRef"):
            present.pop(identify(manifest), None)
    return writes, list(present.values())


def describe_roles(users: Sequence[Entry], name: str) -> str:
    """Returns a text such as `view; edit in shop, blog`."""
    return "; ".join(
        user.role + (f" in {', '.join(user.namespaces)}" if user.namespaces else "")
        for user in users
        if user.name == name
    )
