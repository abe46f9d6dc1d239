"""Lists the local volumes, and builds their objects for other nodes. Only the directories of our own provisioner move.

`placement` chooses the nodes. `plan_recovery` decides how a move continues after an interruption.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, controller_of, key_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.core.pods.tolerations import tolerates
from k8sfromscratch.core.volumes.provisioning import build_node_affinity, must_delete
from k8sfromscratch.core.volumes.shared import build_affinity
from k8sfromscratch.provisioning.codes import Code

DIRECTORY = "/var/lib/k8sfromscratch/volumes"
SHARED_DIRECTORY = "/var/lib/k8sfromscratch/shared"
BINDING_ANNOTATIONS = ("pv.kubernetes.io/", "volume.kubernetes.io/", "volume.beta.kubernetes.io/storage-provisioner")
"""The beginnings of the annotations that a claim gets with its volume."""
CORDON = ("node.kubernetes.io/unschedulable", "", "NoSchedule")
UNREACHABLE = ("node.kubernetes.io/unreachable", "", "NoExecute")
METADATA_BYTES = 1024
SPARE_BYTES = 512 * 2**20
"""What a node keeps free beside its new volumes and its kubelet's thresholds, for the pods' images and growth."""


@dataclass(frozen=True)
class LocalVolume:
    name: str
    node: str
    """It is empty for a shared volume."""
    claim: str
    """NAMESPACE/NAME"""
    claim_bytes: int = field(default=0, compare=False)

    def __str__(self) -> str:
        return f"volume {self.name} of the claim {self.claim}"


class Storage(NamedTuple):
    """The directory of the volumes on one machine."""

    free_bytes: int
    sizes_bytes: Mapping[str, int]
    total_bytes: int = 0
    free_inodes: int = 0
    total_inodes: int = 0
    """0 if the file system has no fixed number."""
    file_counts: Mapping[str, int] = {}
    shared_with: tuple[str, ...] = ("nodefs", "imagefs")
    """Which of the kubelet's file systems is that of the volumes."""

    def estimate_bytes(self, name: str) -> int:
        """Returns what a volume needs in an image, in which the metadata of its files also take space."""
        return self.sizes_bytes.get(name, 0) + self.file_counts.get(name, 0) * METADATA_BYTES


class Space(NamedTuple):
    """What a volume needs, or what a node can spare."""

    size_bytes: int
    inodes: int = 0


class Placement(NamedTuple):
    targets: dict[LocalVolume, str]
    obstacles: dict[LocalVolume, str]


def list_local_volumes(volumes: Sequence[Object]) -> list[LocalVolume]:
    """Returns those of our provisioner, unless it is about to delete them."""
    return [
        LocalVolume(
            key_of(volume), annotations_of(volume)[volume_fields.LOCAL_NODE], name_claim(volume), _read_capacity(volume)
        )
        for volume in volumes
        if volume_fields.LOCAL_NODE in annotations_of(volume)
        and spec_of(volume).get("local") == {"path": f"{DIRECTORY}/{key_of(volume)}"}
        and not must_delete(volume, volume_fields.LOCAL_PROVISIONER)
    ]


def list_shared_volumes(volumes: Sequence[Object]) -> list[LocalVolume]:
    """Returns those in the shared storage, unless their provisioner is about to delete them."""
    return [
        LocalVolume(key_of(volume), "", name_claim(volume), _read_capacity(volume))
        for volume in volumes
        if volume_fields.is_shared(volume)
        and spec_of(volume)["local"] == {"path": f"{SHARED_DIRECTORY}/{key_of(volume)}"}
        and not must_delete(volume, volume_fields.SHARED_PROVISIONER)
    ]


def list_own_volumes(volumes: Sequence[Object]) -> list[LocalVolume]:
    """Returns those of both classes."""
    return [*list_local_volumes(volumes), *list_shared_volumes(volumes)]


def build_place(name: str, node: str) -> tuple[dict[str, str], Object]:
    """Returns the annotations and the fields of the spec for a volume's location. A shared volume has no `node`."""
    if not node:
        spec = {"local": {"path": f"{SHARED_DIRECTORY}/{name}"}, "nodeAffinity": build_affinity()}
        return {volume_fields.PROVISIONED_BY: volume_fields.SHARED_PROVISIONER}, spec
    spec = {"local": {"path": f"{DIRECTORY}/{name}"}, "nodeAffinity": build_node_affinity({"metadata": {"name": node}})}
    return {volume_fields.PROVISIONED_BY: volume_fields.LOCAL_PROVISIONER, volume_fields.LOCAL_NODE: node}, spec


def _read_capacity(volume: Object) -> int:
    return int(volume_fields.capacity_of(volume)) if "capacity" in spec_of(volume) else 0


def list_claimed_volumes(volumes: Sequence[Object], *, with_shared: bool = False) -> list[LocalVolume]:
    """Returns those of `list_local_volumes` that a claim uses. Each of them must have a directory on its node."""
    bound = [volume for volume in volumes if status_of(volume).get("phase") == "Bound"]
    return list_own_volumes(bound) if with_shared else list_local_volumes(bound)


def name_claim(volume: Object) -> str:
    claim = spec_of(volume).get("claimRef", {})
    return f"{claim.get('namespace', '')}/{claim.get('name', '')}"


def qualify_claim(text: str, namespace: str = "default") -> str:
    """Returns NAMESPACE/NAME for what the user has written."""
    return text if "/" in text else f"{namespace}/{text}"


def list_users(volumes: Sequence[LocalVolume], pods: Sequence[Object]) -> list[Object]:
    """Returns the pods that need one of the volumes."""
    claims = {volume.claim for volume in volumes}
    return [pod for pod in pods if not is_terminal(pod) and not claims.isdisjoint(list_claims(pod))]


def list_returning(pods: Sequence[Object]) -> list[str]:
    """Returns the keys of the pods that their controller would start again on a cordoned node."""
    return [
        key_of(pod)
        for pod in pods
        if controller_of(pod)
        and any(tolerates(toleration, CORDON) for toleration in spec_of(pod).get("tolerations", ()))
    ]


def list_stranded(pods: Sequence[Object], node: str) -> list[Object]:
    """Returns the pods of a lost node that are deleted when their volumes leave it, so that they never use the old files.

    A StatefulSet replaces its pod only after that has ended. Other controllers do so at once, so their pods remain if they
    are meant to outlast the loss of their node.
    """

    def may_be_deleted(pod: Object) -> bool:
        if not (owner := controller_of(pod)):
            return False
        return owner.get("kind") == "StatefulSet" or not any(
            toleration.get("tolerationSeconds") is None and tolerates(toleration, UNREACHABLE)
            for toleration in spec_of(pod).get("tolerations", ())
        )

    return [pod for pod in pods if spec_of(pod).get("nodeName") == node and may_be_deleted(pod)]


def list_claims(pod: Object) -> list[str]:
    return [f"{pod['metadata']['namespace']}/{name}" for name in volume_fields.claim_names(pod)]


def group_volumes(volumes: Sequence[LocalVolume], pods: Sequence[Object]) -> list[list[LocalVolume]]:
    """Returns the volumes that must stay on one node, because a pod uses them together."""
    groups = [[volume] for volume in volumes]
    for pod in list_users(volumes, pods):
        used = [group for group in groups if list_users(group, [pod])]
        groups = [*(group for group in groups if group not in used), [volume for group in used for volume in group]]
    return groups


def build_moved(volume: Object, node: str) -> Object:
    """Returns the PersistentVolume with another node. An annotation names the earlier one."""
    nodes = {volume_fields.LOCAL_NODE: node, volume_fields.MOVED_FROM: annotations_of(volume)[volume_fields.LOCAL_NODE]}
    metadata = volume["metadata"] | {"annotations": {**annotations_of(volume), **nodes}}
    affinity = build_node_affinity({"metadata": {"name": node}})
    return volume | {"metadata": metadata, "spec": volume["spec"] | {"nodeAffinity": affinity}}


@dataclass(frozen=True)
class InterruptedMove:
    moved: Object
    """The result of `build_moved`."""
    source: LocalVolume
    """The volume before the move. Its node is empty if release 0.37.1 has deleted the only object that names it."""
    target: str
    bound_to: str | None
    """The node on which pods can use the volume now. None while it has no PersistentVolume."""


def describe_move(moved: Object, volumes: Sequence[Object]) -> InterruptedMove:
    """`moved` is the result of `build_moved`, and `volumes` are the present PersistentVolumes."""
    name = key_of(moved)
    target = annotations_of(moved)[volume_fields.LOCAL_NODE]
    present = next((volume for volume in volumes if key_of(volume) == name), None)
    bound_to = annotations_of(present).get(volume_fields.LOCAL_NODE) if present else None
    source = annotations_of(moved).get(volume_fields.MOVED_FROM, "")
    if bound_to and bound_to != target:
        source = bound_to
    return InterruptedMove(moved, LocalVolume(name, source, name_claim(moved), _read_capacity(moved)), target, bound_to)


class MoveFiles(NamedTuple):
    """The places that have files of an interrupted move."""

    on_source: bool
    """True if the source node responds, and has the volume's directory."""
    on_target: bool
    """True if the target has the volume's directory."""
    uploaded: bool
    """True if the target has a complete copy that is not in use yet."""


@dataclass(frozen=True)
class Recovery:
    """How an interrupted move continues."""

    needs_update: bool = False
    """True if the copy must first become equal to the source, because pods may have written to that."""
    has_files: bool = True
    loss: str = ""
    """What the volume loses if the move ends now. `check_loss` decides whether it may."""


def plan_recovery(move: InterruptedMove, files: MoveFiles) -> Recovery:
    if move.bound_to == move.target and files.on_target:
        return Recovery()  # pods may have written to the copy, so the source is outdated
    if files.on_source:
        return Recovery(needs_update=True)
    problem = f"the {move.source} cannot be read on {_name_source(move)} after an interrupted move"
    if not files.uploaded:
        return Recovery(has_files=False, loss=f"{problem}, and {move.target} has no copy")
    if move.bound_to == move.source.node:
        return Recovery(loss=f"{problem}, and the copy on {move.target} may lack its last writes")
    return Recovery()  # the copy was compared before the volume left its source


def check_loss(move: InterruptedMove, loss: str, listed: Collection[str], *, may_discard: bool) -> str | None:
    """Returns why a move must not end with this loss, or None. `listed` are the names of the file's machines."""
    if may_discard and move.source.node not in listed:
        return None
    node = _name_source(move)
    return Code.VOLUME_AT_RISK.mark(
        f"{loss}: start {node} with its disks, and deploy again. If the files are lost, remove {node} from the file,"
        " and run `kfs cluster apply --prune --discard-volumes`"
    )


def _name_source(move: InterruptedMove) -> str:
    return move.source.node or "its earlier node"
