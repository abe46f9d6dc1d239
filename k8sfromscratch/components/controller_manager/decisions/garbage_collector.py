"""Garbage collector: decides what happens to an object whose owners are gone, and to a deleted object with dependents.

    object is deleted, finalizer `orphan`               remove its dependents' references to it, then the finalizer
    object is deleted, finalizer `foregroundDeletion`   remove the finalizer when no dependent blocks the deletion
    object is deleted, no such finalizer                do nothing
    object is cluster-scoped, an owner's kind is not    do nothing: no namespace can be searched for this owner
    at least one owner is solid                         remove the references to owners that are absent or waiting
    an owner waits for this object                      delete it, with foreground deletion if it has dependents
    all owners are absent                               delete it; its finalizers select the policy, default Background
    the state of an owner is unknown                    do nothing, since the owner may exist

Each write contains the uid and resourceVersion on which the decision was based. If the object has changed since then,
the write fails and the collector decides again.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import Enum
from typing import Any, Literal

from k8sfromscratch.components.controller_manager.decisions.garbage_graph import FOREGROUND, ORPHAN, Node
from k8sfromscratch.core.plan import NOTHING, Delete, Emit, Patch, Plan, Step, Together, Write


class OwnerState(Enum):
    """If several references of an object have the same uid, the first of these states counts."""

    INVALID = "invalid"
    """A cluster-scoped object names an owner of a namespaced kind."""
    SOLID = "solid"
    UNKNOWN = "unknown"
    """The apiserver does not serve the owner's kind."""
    WAITING = "waiting"
    """The owner is being deleted in the foreground and waits until its dependents are deleted."""
    ABSENT = "absent"


def select_state(states: Iterable[OwnerState]) -> OwnerState:
    """Returns the state that counts for several references with the same uid."""
    return min(states, key=list(OwnerState).index)


def report_invalid_namespace(node: Node, reference: Mapping[str, Any]) -> Emit:
    """Returns upstream's event for a reference to an owner that is namespaced, but not in the object's namespace."""
    namespace = node.namespace or ""
    metadata = {"namespace": namespace, "name": node.name, "uid": node.uid}
    about = {"apiVersion": node.resource.api_version, "kind": node.resource.kind, "metadata": metadata}
    kind = f"{reference['apiVersion']}/{reference['kind']}"
    owner = f"[{kind}, namespace: {namespace}, name: {reference['name']}, uid: {reference['uid']}]"
    text = f'ownerRef {owner} does not exist in namespace "{namespace}"'
    return Emit(about, "Warning", "OwnerRefInvalidNamespace", text)


def plan(node: Node | None, owner_states: Mapping[str, OwnerState], dependents: Sequence[Node]) -> Plan:
    """Returns the next steps for one object. `owner_states` maps the uid of each of its owners to the owner's state."""
    if node is None:
        return NOTHING
    if node.deleting:
        if node.releases_dependents:
            removals = tuple(_remove_owners(dependent, {node.uid}) for dependent in dependents)
            return Plan((*((Together(removals),) if removals else ()), _remove_finalizer(node, ORPHAN)))
        if node.awaits_dependents and not any(dependent.blocks(node) for dependent in dependents):
            return Plan((_remove_finalizer(node, FOREGROUND),))
        return NOTHING
    states = {owner["uid"]: owner_states[owner["uid"]] for owner in node.owners}
    by_state = {state: {uid for uid, owner_state in states.items() if owner_state is state} for state in OwnerState}
    dropped = by_state[OwnerState.ABSENT] | by_state[OwnerState.WAITING]
    if not dropped or by_state[OwnerState.INVALID]:
        return NOTHING
    if by_state[OwnerState.SOLID]:
        return Plan((_remove_owners(node, dropped),))
    if by_state[OwnerState.UNKNOWN]:
        return NOTHING
    policy: Literal["Background", "Foreground", "Orphan"] = "Background"
    steps: list[Step] = []
    if by_state[OwnerState.WAITING] and dependents:
        if any(dependent.awaits_dependents for dependent in dependents):
            # The ownership forms a cycle. Without this patch, its objects would wait for each other.
            steps.append(_stop_blocking(node))
            return Plan((*steps, _delete_node(node, "Foreground", has_version=False)))
        policy = "Foreground"
    elif ORPHAN in node.finalizers:
        policy = "Orphan"
    elif FOREGROUND in node.finalizers:
        policy = "Foreground"
    return Plan((_delete_node(node, policy),))


def _delete_node(
    node: Node, policy: Literal["Background", "Foreground", "Orphan"], *, has_version: bool = True
) -> Delete:
    version = node.resource_version if has_version else None
    return Delete(node.resource, node.namespace, node.name, node.uid, version, propagation_policy=policy)


def _remove_owners(node: Node, uids: set[str]) -> Write:
    return _metadata_patch(
        node, {"ownerReferences": [dict(owner) for owner in node.owners if owner["uid"] not in uids]}
    )


def _stop_blocking(node: Node) -> Write:
    return _metadata_patch(node, {"ownerReferences": [{**owner, "blockOwnerDeletion": False} for owner in node.owners]})


def _remove_finalizer(node: Node, finalizer: str) -> Write:
    return _metadata_patch(node, {"finalizers": [name for name in node.finalizers if name != finalizer]})


def _metadata_patch(node: Node, change: dict[str, Any]) -> Patch:
    metadata = {"uid": node.uid, "resourceVersion": node.resource_version, **change}
    return Patch(node.resource, node.namespace, node.name, {"metadata": metadata}, ignore=frozenset({"NotFound"}))
