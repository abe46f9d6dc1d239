"""Ownership graph of all objects, built from the watches of the garbage collector.

    Deployment web ◄── ReplicaSet web-7d9 ◄── Pod web-7d9-x ◄── …       an edge is an ownerReference, by uid
    Node n1        ◄── Lease n1

Watches of different resources have no common order. The graph may receive a pod before the ReplicaSet that owns it, so
an owner that is not in the graph may still exist. An owner is *absent* only after a watch reported its deletion or a
live read did not find it. The apiserver never reuses a uid, so an absent owner stays absent.

A reference can have the uid of an existing object but another kind or name, or the object can be in another namespace.
Such a reference does not name this object. So owners are found, and remembered as absent, by their whole `Identity`.

`upsert`, `remove` and `forget` return the uids of the objects that `garbage_collector.plan` must check. An unnecessary
check is harmless.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from k8sfromscratch.api.objects import Object, is_deleting
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects

FOREGROUND = "foregroundDeletion"
ORPHAN = "orphan"
ABSENT_OWNERS_BYTES_MAX = 2 * 1024**2
"""Enough to remember 10,000 absent owners. For a forgotten owner, the collector needs another live read."""


@record
class Identity:
    """An existing object, or the object that an owner reference names."""

    group: str
    kind: str
    """In lowercase, since upstream also accepts `kind: deployment` in a reference."""
    namespace: str | None
    name: str
    uid: str


def group_kind_of(reference: Mapping[str, Any]) -> tuple[str, str]:
    """Returns the group and the lowercase kind of an owner reference. The version does not matter."""
    return reference["apiVersion"].rpartition("/")[0], reference["kind"].lower()


def identity_of(reference: Mapping[str, Any], namespace: str | None) -> Identity:
    """Returns the identity of an owner. `namespace` is the dependent's, or None if the owner is cluster-scoped."""
    return Identity(*group_kind_of(reference), namespace, reference["name"], reference["uid"])


@record
class Node:
    """The metadata of an object that the collector needs. It does not keep the whole object, to save memory."""

    resource: Resource
    namespace: str | None
    name: str
    uid: str
    resource_version: str
    owners: tuple[Mapping[str, Any], ...]
    finalizers: tuple[str, ...]
    deleting: bool

    @property
    def awaits_dependents(self) -> bool:
        """Returns whether the object is deleted in the foreground, so that it waits until no dependent blocks its
        deletion.
        """
        return self.deleting and FOREGROUND in self.finalizers

    @property
    def releases_dependents(self) -> bool:
        return self.deleting and ORPHAN in self.finalizers

    @property
    def identity(self) -> Identity:
        return Identity(self.resource.group, self.resource.kind.lower(), self.namespace, self.name, self.uid)

    def can_own(self, dependent: "Node") -> bool:
        """Returns whether this object is cluster-scoped or in the dependent's namespace."""
        return self.namespace in (None, dependent.namespace)

    def is_named_by(self, reference: Mapping[str, Any], dependent: "Node") -> bool:
        return self.can_own(dependent) and identity_of(reference, self.namespace) == self.identity

    def blocks(self, owner: "Node") -> bool:
        return any(ref.get("blockOwnerDeletion") and owner.is_named_by(ref, self) for ref in self.owners)


def node_of(resource: Resource, obj: Object) -> Node:
    """Builds a node from an object or from its PartialObjectMetadata."""
    metadata = obj["metadata"]
    return Node(
        resource=resource,
        namespace=metadata.get("namespace") if resource.namespaced else None,
        name=metadata["name"],
        uid=metadata["uid"],
        resource_version=metadata.get("resourceVersion", ""),
        owners=tuple(objects.owner_references(obj)),
        finalizers=tuple(objects.finalizers(obj)),
        deleting=is_deleting(obj),
    )


class Graph:
    """Nodes and their dependents.

    Invariant: `_dependents[u]` contains exactly the uids of known nodes that name `u` as an owner.
    """

    def __init__(self) -> None:
        self._nodes: dict[str, Node] = {}
        self._dependents: dict[str, set[str]] = {}
        self._absent = BoundedCache[Identity, None](ABSENT_OWNERS_BYTES_MAX)

    def __len__(self) -> int:
        return len(self._nodes)

    def get(self, uid: str) -> Node | None:
        return self._nodes.get(uid)

    def find_owner(self, dependent: Node, reference: Mapping[str, Any]) -> Node | None:
        """Returns the object that a reference of the dependent names, or None if it is not in the graph."""
        owner = self._nodes.get(reference["uid"])
        return owner if owner is not None and owner.is_named_by(reference, dependent) else None

    def dependents(self, uid: str) -> list[Node]:
        """Returns the dependents sorted by uid, so that plans do not depend on the order of a set."""
        return sorted(
            (self._nodes[dependent_uid] for dependent_uid in self._dependents.get(uid, ())), key=lambda node: node.uid
        )

    def count_dependents(self, uid: str) -> int:
        return len(self._dependents.get(uid, ()))

    def upsert(self, node: Node) -> list[str]:
        before = self._nodes.get(node.uid)
        self._nodes[node.uid] = node
        if before is not None and before.owners == node.owners and not node.deleting:
            return []  # most changes, such as those of a status
        old_owners = {owner["uid"] for owner in before.owners} if before is not None else set()
        new_owners = {owner["uid"] for owner in node.owners}
        self._unlink(node.uid, old_owners - new_owners)
        for owner_uid in new_owners:
            self._dependents.setdefault(owner_uid, set()).add(node.uid)
        to_check: list[str] = []
        if self._needs_check(node):
            to_check.append(node.uid)
        if node.awaits_dependents and not (before is not None and before.awaits_dependents):
            to_check += sorted(self._dependents.get(node.uid, ()))
        # An owner that waits for its dependents may now wait for one fewer.
        to_check += sorted(
            uid
            for uid in old_owners | new_owners
            if (owner := self._nodes.get(uid)) is not None and owner.awaits_dependents
        )
        return list(dict.fromkeys(to_check))

    def remove(self, uid: str) -> list[str]:
        """Removes an object after a watch has reported its deletion."""
        if uid in self._nodes:
            self.mark_absent(self._nodes[uid].identity)
        return self.forget(uid)

    def forget(self, uid: str) -> list[str]:
        """Removes an object that is no longer watched. The object may still exist."""
        node = self._nodes.pop(uid, None)
        if node is None:
            return []
        owner_uids = [owner["uid"] for owner in node.owners]
        self._unlink(uid, owner_uids)
        waiting = [
            dependent_uid
            for dependent_uid in owner_uids
            if (owner := self._nodes.get(dependent_uid)) is not None and owner.awaits_dependents
        ]
        return list(dict.fromkeys([*sorted(self._dependents.get(uid, ())), *waiting]))

    def mark_absent(self, identity: Identity) -> None:
        if identity not in self._absent:
            self._absent.put(identity, None)

    def is_absent(self, dependent: Node, reference: Mapping[str, Any]) -> bool:
        """Returns whether the owner is known to be absent. Its kind may no longer be served, so both scopes count."""
        return any(identity_of(reference, namespace) in self._absent for namespace in (dependent.namespace, None))

    def _needs_check(self, node: Node) -> bool:
        if node.deleting:
            return node.awaits_dependents or node.releases_dependents
        owners = [self.find_owner(node, reference) for reference in node.owners]
        return any(owner is None or owner.awaits_dependents for owner in owners)

    def _unlink(self, uid: str, owner_uids: Iterable[str]) -> None:
        for owner_uid in owner_uids:
            dependents = self._dependents.get(owner_uid)
            if dependents is not None:
                dependents.discard(uid)
                if not dependents:
                    del self._dependents[owner_uid]
