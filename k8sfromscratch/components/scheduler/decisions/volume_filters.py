"""Filters for the volumes of a pod, and the choice of volumes for claims with WaitForFirstConsumer.

    explain_missing_claims    VolumeBinding       problems that no node can solve: a missing claim, a claim without volume
    single_pod_claims         VolumeRestrictions  another pod uses a ReadWriteOncePod claim
    has_drivers               NodeVolumeLimits    the node has the CSI drivers, if these require it
    below_volume_limits       NodeVolumeLimits    the node can attach more volumes of the CSI driver
    find_volumes              VolumeBinding       the node reaches the bound volumes; the others can be found or created
    in_zones_of_volumes       VolumeZone          the node is in the zone of the bound volumes

For a claim without a volume, each node gets its best free volume. If a node has none, the provisioner must create one:

    claim `data`, 1Gi    node n1: v1 (2Gi)    node n2: v2 (5Gi)    node n3: a new volume

`reserve_volumes` returns this choice for the node that the scheduler selects.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import numpy as np
import numpy.typing as npt

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, status_of
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.components.scheduler.decisions import filters
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.domain_counts import Ints
from k8sfromscratch.components.scheduler.decisions.storage import Reservation, Storage
from k8sfromscratch.core.scheduling.pod import PodInfo
from k8sfromscratch.core.volumes.matching import fitting_volumes

SINGLE_POD = "ReadWriteOncePod"
SINGLE_POD_REASON = (
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod"
)
LIMIT_REASON = "node(s) exceed max volume count"
AFFINITY_REASON = "node(s) didn't match PersistentVolume's node affinity"
LOST_REASON = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"
NO_VOLUME_REASON = "node(s) didn't find available persistent volumes to bind"
SPACE_REASON = "node(s) did not have enough free storage"
ZONE_REASON = "node(s) had no available volume zone"

ZONES = ("topology.kubernetes.io/zone", "topology.kubernetes.io/region")
OLD_ZONES = ("failure-domain.beta.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/region")


def explain_missing_claims(pod: PodInfo, storage: Storage) -> str:
    """Returns why the pod cannot run on any node now, or an empty string."""
    for name, is_ephemeral in pod.claims.items():
        claim = storage.claims.get(f"{pod.namespace}/{name}")
        if claim is None and is_ephemeral:
            return f'waiting for ephemeral volume controller to create the persistentvolumeclaim "{name}"'
        if claim is None:
            return f'persistentvolumeclaim "{name}" not found'
        if status_of(claim).get("phase") == "Lost":
            volume = claim["spec"].get("volumeName", "")
            return f'persistentvolumeclaim "{name}" bound to non-existent persistentvolume "{volume}"'
        if is_deleting(claim):
            return f'persistentvolumeclaim "{name}" is being deleted'
        if is_ephemeral and not volume_fields.is_owned_by_pod(claim, pod.uid):
            return f"PVC {pod.namespace}/{name} was not created for pod {pod.key} (pod is not owner)"
    if any(
        not volume_fields.is_fully_bound(claim) and not _is_delayed(claim, storage) for claim in _claims(pod, storage)
    ):
        return "pod has unbound immediate PersistentVolumeClaims"
    return ""


def _is_delayed(claim: Object, storage: Storage) -> bool:
    storage_class = storage.classes.get(volume_fields.storage_class_of(claim))
    return not claim["spec"].get("volumeName") and volume_fields.is_binding_delayed(storage_class)


def _claims(pod: PodInfo, storage: Storage) -> list[Object]:
    keys = [f"{pod.namespace}/{name}" for name in pod.claims]
    return [storage.claims[key] for key in keys if key in storage.claims]


def single_pod_claims(pod: PodInfo, cluster: ClusterState) -> Mask:
    is_in_use = any(
        SINGLE_POD in volume_fields.access_modes(claim) and cluster.claim_users.get(key_of(claim))
        for claim in _claims(pod, cluster.storage)
    )
    return np.full(cluster.rows, not is_in_use, dtype=np.bool_)


# Volumes that nodes reach


@dataclass(slots=True)
class VolumeSearch:
    """The result of the search on all nodes."""

    exists: Mask
    """All bound volumes exist."""
    reached: Mask
    """The node affinity of all bound volumes allows the node."""
    found: Mask
    """Each claim without a volume can get one."""
    has_space: Mask
    """The provisioner has enough storage for the new volumes."""
    choices: list[tuple[Object, list[tuple[Object, Mask]]]] = field(default_factory=list)
    """For each claim without a volume: the existing volumes, each with the rows on which the claim gets it."""


def find_volumes(pod: PodInfo, cluster: ClusterState) -> VolumeSearch:
    """Searches the pod's volumes on all nodes. Remembers the last result, since several filters need it."""
    state = (pod.key, pod.uid, cluster.storage.version, cluster.node_version, cluster.rows)
    if cluster.last_volume_search is None or cluster.last_volume_search[0] != state:
        cluster.last_volume_search = state, _search(pod, cluster)
    result: VolumeSearch = cluster.last_volume_search[1]
    return result


def reserve_volumes(pod: PodInfo, cluster: ClusterState, node: str) -> Reservation | None:
    """Reserves the pod's volumes on a node that passed the filters. Returns None if all of them are bound."""
    row, storage = cluster.row_of[node], cluster.storage
    volumes, new_volumes = [], []
    for claim, choices in find_volumes(pod, cluster).choices:
        volume = next((volume for volume, rows in choices if rows[row]), None)
        if volume is not None:
            volumes.append((volume, claim))
        else:
            new_volumes.append(claim)
    if not volumes and not new_volumes:
        return None
    reservation = Reservation(node, volumes, new_volumes)
    storage.reserve(reservation)
    return reservation


def is_reached(volume: Object, cluster: ClusterState) -> Mask:
    """Returns the rows that the volume's node affinity allows."""
    required = (volume["spec"].get("nodeAffinity") or {}).get("required")
    if required is None:
        return np.ones(cluster.rows, dtype=np.bool_)
    return filters.any_term(cluster, required.get("nodeSelectorTerms") or ())


def _search(pod: PodInfo, cluster: ClusterState) -> VolumeSearch:
    exists, reached, found, has_space = np.ones((4, cluster.rows), dtype=np.bool_)
    search = VolumeSearch(exists, reached, found, has_space)
    taken: dict[str, Mask] = {}
    claims = _claims(pod, cluster.storage)
    for claim in sorted(claims, key=volume_fields.requested_size):
        if not volume_fields.is_fully_bound(claim):
            search.choices.append((claim, _choose_volumes(claim, cluster, search, taken)))
            continue
        volume = cluster.storage.volumes.get(claim["spec"]["volumeName"])
        if volume is None:
            search.exists[:] = False
        else:
            search.reached &= is_reached(volume, cluster)
    return search


def _choose_volumes(
    claim: Object, cluster: ClusterState, search: VolumeSearch, taken: dict[str, Mask]
) -> list[tuple[Object, Mask]]:
    """Gives the claim a volume on each node, and updates `search` for nodes that have none.

    `taken` contains the rows on which the pod's other claims get a volume.
    """
    chosen_row = cluster.row_of.get(cluster.storage.node_of(claim))
    if chosen_row is not None:  # if the node was removed from the cluster, the claim gets another one
        search.found &= np.arange(cluster.rows) == chosen_row
        return []
    left = np.ones(cluster.rows, dtype=np.bool_)
    reserved = cluster.storage.reserved_volume(claim)
    if reserved is not None:
        rows = is_reached(reserved, cluster)
        search.found &= rows
        return [(reserved, rows)]
    choices = []
    for volume in fitting_volumes(claim, cluster.storage.free_volumes(volume_fields.storage_class_of(claim))):
        name = volume["metadata"]["name"]
        rows = left & is_reached(volume, cluster)
        if name in taken:
            rows &= ~taken[name]
        if rows.any():
            taken[name] = taken[name] | rows if name in taken else rows
            choices.append((volume, rows))
            left &= ~rows
            if not left.any():
                return choices
    storage_class = cluster.storage.classes.get(volume_fields.storage_class_of(claim), {})
    search.found &= ~left | _can_provision(storage_class, cluster)
    free = find_free_storage(claim, cluster)
    if free is not None:
        search.has_space &= ~left | ~np.isnan(free)
    return choices


def _can_provision(storage_class: Object, cluster: ClusterState) -> Mask:
    """Returns the rows on which the class can have new volumes, by `allowedTopologies`."""
    if storage_class.get("provisioner", volume_fields.NO_PROVISIONER) == volume_fields.NO_PROVISIONER:
        return np.zeros(cluster.rows, dtype=np.bool_)
    topologies = storage_class.get("allowedTopologies") or ()
    allowed = np.full(cluster.rows, not topologies, dtype=np.bool_)
    for term in topologies:
        rows = np.ones(cluster.rows, dtype=np.bool_)
        for requirement in term.get("matchLabelExpressions") or ():
            rows &= filters.expression(cluster, requirement["key"], "In", requirement["values"])
        allowed |= rows
    return allowed


def find_free_storage(claim: Object, cluster: ClusterState) -> npt.NDArray[np.float64] | None:
    """Returns the free bytes on each row for new volumes of the claim's class, or NaN if the claim needs more.

    Returns None if the driver does not report them. Only CSI drivers with `storageCapacity: true` do.
    """
    storage, class_name = cluster.storage, volume_fields.storage_class_of(claim)
    driver = storage.csi_drivers.get(storage.classes.get(class_name, {}).get("provisioner", ""))
    if driver is None or not driver["spec"].get("storageCapacity"):
        return None
    free = np.full(cluster.rows, np.nan)
    for capacity in storage.capacities.values():
        size_max = capacity.get("maximumVolumeSize") or capacity.get("capacity")
        if capacity["storageClassName"] != class_name or size_max is None:
            continue
        if parse_quantity(str(size_max)) >= volume_fields.requested_size(claim):
            rows = _selected_by_labels(capacity.get("nodeTopology"), cluster)
            free[rows & np.isnan(free)] = float(parse_quantity(str(capacity.get("capacity") or 0)))
    return free


def _selected_by_labels(selector: Mapping[str, Any] | None, cluster: ClusterState) -> Mask:
    """Returns the rows that a label selector matches. None matches no node."""
    rows = np.full(cluster.rows, selector is not None, dtype=np.bool_)
    for key, value in ((selector or {}).get("matchLabels") or {}).items():
        rows &= filters.expression(cluster, key, "In", [value])
    for requirement in (selector or {}).get("matchExpressions") or ():
        values = requirement.get("values") or ()
        rows &= filters.expression(cluster, requirement["key"], requirement["operator"], values)
    return rows


# Zones and limits


def in_zones_of_volumes(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Compares the zone labels of bound volumes with those of the nodes. Nodes without any such label are accepted."""
    accepted = np.ones(cluster.rows, dtype=np.bool_)
    for claim in _claims(pod, cluster.storage):
        volume = cluster.storage.volumes.get(claim["spec"].get("volumeName", ""))
        labels = labels_of(volume) if volume is not None else {}
        for key, old_key in zip(ZONES, OLD_ZONES, strict=True):
            for value in (labels[name] for name in (key, old_key) if name in labels):
                zones = value.split("__")
                accepted &= filters.expression(cluster, key, "In", zones) | filters.expression(
                    cluster, old_key, "In", zones
                )
    if accepted.all():
        return accepted
    has_zone = np.zeros(cluster.rows, dtype=np.bool_)
    for key in (*ZONES, *OLD_ZONES):
        has_zone |= filters.expression(cluster, key, "Exists", ())
    return accepted | ~has_zone


def has_drivers(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Excludes nodes without a CSI driver that sets `preventPodSchedulingIfMissing`."""
    accepted = np.ones(cluster.rows, dtype=np.bool_)
    for driver in _required_drivers(pod, cluster.storage):
        accepted &= _nodes_with_driver(driver, cluster)
    return accepted


def missing_driver_reasons(pod: PodInfo, cluster: ClusterState, refused: Mask) -> Iterator[tuple[str, Mask]]:
    left = refused.copy()
    for driver in _required_drivers(pod, cluster.storage):
        missing = left & ~_nodes_with_driver(driver, cluster)
        left &= ~missing
        if missing.any():
            yield f"{driver} CSI driver is not installed on the node", missing


def _required_drivers(pod: PodInfo, storage: Storage) -> list[str]:
    drivers = {_csi_driver(claim, storage) for claim in _claims(pod, storage)}
    found = {name: storage.csi_drivers.get(name) or {"spec": {}} for name in sorted(drivers)}
    return [name for name, driver in found.items() if driver["spec"].get("preventPodSchedulingIfMissing")]


def _nodes_with_driver(driver: str, cluster: ClusterState) -> Mask:
    rows = np.zeros(cluster.rows, dtype=np.bool_)
    for name, node in cluster.storage.csi_nodes.items():
        if name in cluster.row_of and any(entry["name"] == driver for entry in node["spec"].get("drivers") or ()):
            rows[cluster.row_of[name]] = True
    return rows


def below_volume_limits(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Compares the number of a CSI driver's volumes on each node with the limit in its CSINode."""
    accepted = np.ones(cluster.rows, dtype=np.bool_)
    by_driver: dict[str, list[str]] = {}
    for claim in _claims(pod, cluster.storage):
        if driver := _csi_driver(claim, cluster.storage):
            by_driver.setdefault(driver, []).append(key_of(claim))
    for driver, keys in by_driver.items():
        limits = _volume_limits(driver, cluster)
        if limits is not None:
            accepted &= _count_volumes(driver, keys, cluster) <= limits
    return accepted


def _csi_driver(claim: Object, storage: Storage) -> str:
    volume = storage.volumes.get(claim["spec"].get("volumeName", ""))
    if volume is not None:
        return str((volume["spec"].get("csi") or {}).get("driver", ""))
    return str(storage.classes.get(volume_fields.storage_class_of(claim), {}).get("provisioner", ""))


def _volume_limits(driver: str, cluster: ClusterState) -> Ints | None:
    """Returns the limit of each row, or None if no node has one."""
    limits = np.full(cluster.rows, np.iinfo(np.int64).max, dtype=np.int64)
    is_limited = False
    for name, node in cluster.storage.csi_nodes.items():
        for entry in node["spec"].get("drivers") or ():
            count = (entry.get("allocatable") or {}).get("count")
            if entry["name"] == driver and count is not None and name in cluster.row_of:
                limits[cluster.row_of[name]] = count
                is_limited = True
    return limits if is_limited else None


def _count_volumes(driver: str, new_keys: Sequence[str], cluster: ClusterState) -> Ints:
    """Returns the number of the driver's volumes on each row, with those of the new pod. Pods can share a volume.

    A volume also counts while it is being detached after its last pod.
    """
    counts = np.full(cluster.rows, len(new_keys), dtype=np.int64)
    for key, users in cluster.claim_users.items():
        claim = cluster.storage.claims.get(key)
        if key not in new_keys and claim is not None and _csi_driver(claim, cluster.storage) == driver:
            counts[list(users)] += 1
    for attachment in cluster.storage.attachments.values():
        spec = attachment["spec"]
        row, volume = cluster.row_of.get(spec["nodeName"]), spec["source"].get("persistentVolumeName", "")
        if spec["attacher"] == driver and row is not None:
            reference = volume_fields.claim_ref(cluster.storage.volumes.get(volume) or {"spec": {}}) or {}
            key = f"{reference.get('namespace')}/{reference.get('name')}"
            if key not in new_keys and row not in cluster.claim_users.get(key, ()):
                counts[row] += 1
    return counts


VolumeMask = Callable[[PodInfo, ClusterState], Mask]
Reasons = Callable[[PodInfo, ClusterState, Mask], Iterable[tuple[str, Mask]]]
"""Groups the rejected rows by reason."""


def _part(name: str) -> VolumeMask:
    def mask(pod: PodInfo, cluster: ClusterState) -> Mask:
        found: Mask = getattr(find_volumes(pod, cluster), name)
        return found

    return mask


VOLUME_CHECKS: Sequence[tuple[str, VolumeMask, str | Reasons, bool]] = (
    ("VolumeRestrictions", single_pod_claims, SINGLE_POD_REASON, True),
    ("NodeVolumeLimits", has_drivers, missing_driver_reasons, False),
    ("NodeVolumeLimits", below_volume_limits, LIMIT_REASON, True),
    ("VolumeBinding", _part("exists"), LOST_REASON, False),
    ("VolumeBinding", _part("reached"), AFFINITY_REASON, False),
    ("VolumeBinding", _part("found"), NO_VOLUME_REASON, False),
    ("VolumeBinding", _part("has_space"), SPACE_REASON, False),
    ("VolumeZone", in_zones_of_volumes, ZONE_REASON, False),
)
"""Plugin, accepted rows, reason for the others, and whether evicting pods can help. In upstream's order."""
