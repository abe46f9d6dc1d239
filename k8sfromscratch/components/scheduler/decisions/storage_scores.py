"""Rates nodes by their free storage. By default, new volumes spread over the nodes, and large ones find space later.

    claim of 10 Gi    node n1, 100 Gi free: 90    node n2, 50 Gi free: 80    node n3, 10 Gi free: 0

The free storage is that of CSIStorageCapacity objects. If a node has existing volumes for some of the pod's claims, only
these count, with their own size. This is the score of upstream's plugin VolumeBinding. Its argument `shape` changes the
score.
"""

from collections import defaultdict

import numpy as np
import numpy.typing as npt

from k8sfromscratch.api import volume_fields
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.volume_filters import find_free_storage, find_volumes
from k8sfromscratch.core.scheduling.pod import PodInfo

Values = npt.NDArray[np.float64]


def score(pod: PodInfo, cluster: ClusterState) -> Values | None:
    """Returns the score of each row from 0 to 100, or None if all claims are bound or no size is known."""
    existing, new = _Usage(cluster.rows), _Usage(cluster.rows)
    for claim, volumes in find_volumes(pod, cluster).choices:
        name, size = volume_fields.storage_class_of(claim), float(volume_fields.requested_size(claim))
        left = np.ones(cluster.rows, dtype=np.bool_)
        for volume, rows in volumes:
            existing.requested[name][rows] += size
            existing.available[name][rows] += float(volume_fields.capacity_of(volume))
            left &= ~rows
        free = find_free_storage(claim, cluster) if left.any() else None
        if free is not None:
            rows = left & ~np.isnan(free)
            new.requested[name][rows] += size
            new.available[name][rows] = free[rows]
    if not existing.requested and not new.requested:
        return None
    scores = np.array(pod.profile.storage_scores, dtype=np.float64)
    return np.where(existing.is_used(), existing.rate(scores), new.rate(scores))


class _Usage:
    """The requested and the available bytes on each row, by storage class."""

    def __init__(self, rows: int) -> None:
        def create() -> Values:
            return np.zeros(rows, dtype=np.float64)

        self._rows = rows
        self.requested: defaultdict[str, Values] = defaultdict(create)
        self.available: defaultdict[str, Values] = defaultdict(create)

    def is_used(self) -> Mask:
        used = np.zeros(self._rows, dtype=np.bool_)
        for requested in self.requested.values():
            used |= requested > 0
        return used

    def rate(self, scores: Values) -> Values:
        """Returns the mean of the scores for all classes that a row uses. `scores` has one for each used percentage."""
        total, classes = np.zeros((2, self._rows), dtype=np.float64)
        for name, requested in self.requested.items():
            used = np.floor(100 * requested / np.maximum(self.available[name], 1))
            total += np.where(requested > 0, scores[np.minimum(used, 100).astype(np.int64)], 0)
            classes += requested > 0
        mean: Values = np.floor(total / np.maximum(classes, 1) + 0.5)
        return mean
