"""Decides which volumes a backup copies, and which of them at the same moment."""

from collections.abc import Sequence
from typing import NamedTuple

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, key_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.core.lifecycle.volume_copies import BEFORE_BACKUP, RESTORE_FROM, is_skipped, read_copy

DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"
SAME_RUN_S = 10
"""The timers of all masters elapse together. A copy that another master has begun this much earlier is of this run."""


class Group(NamedTuple):
    """The volumes that pods use together. They are on one node, or shared."""

    node: str
    volumes: list[Object]
    pods: list[Object]


def name_claim(volume: Object) -> str:
    reference = volume_fields.claim_ref(volume) or {}
    return f"{reference.get('namespace', '')}/{reference.get('name', '')}"


def select_volumes(volumes: Sequence[Object], claims: Sequence[Object]) -> list[Object]:
    """Returns the bound volumes of our provisioner. One that waits for its restore keeps its last copy."""
    wanted = {spec_of(claim).get("volumeName") for claim in claims if not is_skipped(claim)}
    return [
        volume
        for volume in volumes
        if key_of(volume) in wanted
        and (volume_fields.LOCAL_NODE in annotations_of(volume) or volume_fields.is_shared(volume))
        and RESTORE_FROM not in annotations_of(volume)
        and status_of(volume).get("phase") == "Bound"
    ]


def list_user_nodes(volume: Object, pods: Sequence[Object]) -> list[str]:
    """Returns the nodes on which containers may use the volume. The pods that have started come first."""
    namespace, _, claim = name_claim(volume).partition("/")
    users = [
        pod
        for pod in pods
        if pod["metadata"]["namespace"] == namespace
        and claim in volume_fields.claim_names(pod)
        and not is_terminal(pod)
    ]
    users.sort(key=lambda pod: (status_of(pod).get("phase") != "Running", not is_condition_true(pod, "Ready")))
    return [*dict.fromkeys(node for pod in users if (node := spec_of(pod).get("nodeName")))]


def group_volumes(volumes: Sequence[Object], pods: Sequence[Object], master: str = "") -> list[Group]:
    """The node of its pods copies a shared volume, because it can pause them. `master` copies one without pods.

    No node can pause all pods of a volume for several nodes, so that one is copied alone, while they run.
    """
    groups = {}
    alone = []
    for volume in volumes:
        node = annotations_of(volume).get(volume_fields.LOCAL_NODE) or [*list_user_nodes(volume, pods), master][0]
        if is_copied_live(volume):
            alone.append(Group(node, [volume], [pod for pod in pods if list_user_nodes(volume, [pod]) == [node]]))
        else:
            groups[name_claim(volume)] = Group(node, [volume], [])
    for pod in (pod for pod in pods if not is_terminal(pod)):
        claims = (f"{pod['metadata']['namespace']}/{name}" for name in volume_fields.claim_names(pod))
        used = [
            groups[claim] for claim in claims if claim in groups and groups[claim].node == spec_of(pod).get("nodeName")
        ]
        if used:
            first, *others = {id(group): group for group in used}.values()
            first.pods.append(pod)
            for other in others:
                first.volumes.extend(other.volumes)
                first.pods.extend(other.pods)
                groups |= dict.fromkeys(map(name_claim, other.volumes), first)
    return [*{id(group): group for group in groups.values()}.values(), *alone]


def is_copied_live(volume: Object) -> bool:
    return volume_fields.is_shared(volume) and volume_fields.is_multi_node(volume)


def is_done(group: Group, master: str, began_s: float) -> bool:
    """Returns whether another master has just copied these volumes."""
    copies = map(read_copy, group.volumes)
    return all(copy and copy.master != master and copy.time_s > began_s - SAME_RUN_S for copy in copies)


def find_command(pod: Object) -> tuple[str, str] | None:
    """Returns the ID of the running default container and its command before a backup, if the pod has both."""
    annotations = annotations_of(pod)
    name = annotations.get(DEFAULT_CONTAINER) or spec_of(pod)["containers"][0]["name"]
    for status in status_of(pod).get("containerStatuses") or ():
        if status["name"] == name and "running" in status.get("state", {}) and annotations.get(BEFORE_BACKUP):
            return status["containerID"].partition("://")[2], annotations[BEFORE_BACKUP]
    return None
