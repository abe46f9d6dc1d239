"""Chooses new nodes for local volumes, with the scheduler's own filters.

A node is suitable if it has room, and if the scheduler would start the pods of the claim there. Volumes that one pod uses
stay together. Replicas of one workload get different nodes if possible. Importing this module loads numpy.
"""

from collections.abc import Collection, Mapping, Sequence

from k8sfromscratch.api.objects import Object, controller_of, key_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.components.scheduler.decisions.algorithm import diagnose
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.volume_filters import is_reached
from k8sfromscratch.core.scheduling.pod import read_pod
from k8sfromscratch.provisioning.disruption.decisions.room import Objects, build_cluster, read_unbound
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    SPARE_BYTES,
    LocalVolume,
    Placement,
    Space,
    group_volumes,
    list_claims,
    list_users,
    name_claim,
)

PLAIN_POD = {"metadata": {"namespace": "default", "name": ""}, "spec": {"containers": []}}
"""Stands for the later pods of a claim that has no pod now."""


def place_volumes(needs: Mapping[LocalVolume, Space], objects: Objects, rooms: Mapping[str, Space]) -> Placement:
    """`objects` are the `nodes` that stay, the `namespaces`, the `persistentvolumes` and all `pods`.

    `rooms` has the nodes that may get a volume. A node without a status has not joined yet, and accepts any requests.
    """
    result = Placement({}, {})
    free = dict(rooms)
    pods = [pod for pod in objects["pods"] if not is_terminal(pod)]
    cluster = build_cluster(objects, pods)
    moving = {volume.name for volume in needs}
    staying = {name_claim(volume): volume for volume in objects["persistentvolumes"] if key_of(volume) not in moving}

    def measure(group: Sequence[LocalVolume]) -> Space:
        return Space(sum(needs[volume].size_bytes for volume in group), sum(needs[volume].inodes for volume in group))

    for group in sorted(group_volumes(list(needs), pods), key=measure, reverse=True):
        users = list_users(group, pods)
        need = measure(group)
        for pod in users:
            cluster.remove_pod(key_of(pod))
        refusals = {
            node: _check_room(need, room) or _check_pods(cluster, users or [PLAIN_POD], staying, node)
            for node, room in free.items()
        }
        if fitting := [node for node, refusal in refusals.items() if not refusal]:
            crowded = _list_crowded(cluster, users, pods)
            target = max(fitting, key=lambda node: (node not in crowded, free[node].size_bytes))
            free[target] = Space(free[target].size_bytes - need.size_bytes, free[target].inodes - need.inodes)
            for pod in users:
                cluster.add_pod(read_pod(pod), target)
            result.targets.update(dict.fromkeys(group, target))
        else:
            reasons = "; ".join(f"{node}: {refusal}" for node, refusal in refusals.items())
            result.obstacles.update(
                dict.fromkeys(group, f"no other node suits it ({reasons or 'the file has no other'})")
            )
    return result


def _check_room(need: Space, room: Space) -> str:
    needed_bytes = need.size_bytes + SPARE_BYTES
    if room.size_bytes < needed_bytes:
        return (
            f"{needed_bytes // 2**20} MiB are needed, and {max(room.size_bytes, 0) // 2**20} MiB are free above its"
            " kubelet's eviction thresholds"
        )
    return (
        f"{need.inodes} inodes are needed, and {max(room.inodes, 0)} can be used" if room.inodes < need.inodes else ""
    )


def _check_pods(cluster: ClusterState, pods: Sequence[Object], staying: Mapping[str, Object], node: str) -> str:
    """Returns why the node would not run all these pods together, or ""."""
    row = cluster.row_of[node]
    try:
        for pod in pods:
            for volume in (staying[claim] for claim in list_claims(pod) if claim in staying):
                if not is_reached(volume, cluster)[row]:
                    return f"{key_of(pod)} also needs the volume {key_of(volume)}, which is elsewhere"
            info = read_unbound(pod)
            if reasons := [refusal.reason for refusal in diagnose(info, cluster).refusals if refusal.rows[row]]:
                return ", ".join(reason.removeprefix("node(s) ") for reason in reasons)
            cluster.add_pod(info, node)
        return ""
    finally:
        for pod in pods:
            cluster.remove_pod(read_pod(pod).key)


def _list_crowded(cluster: ClusterState, users: Sequence[Object], pods: Sequence[Object]) -> Collection[str]:
    """Returns the nodes with other replicas."""
    owners = [owner for owner in map(controller_of, users) if owner]
    rows = (cluster.pod_row.get(key_of(pod)) for pod in pods if controller_of(pod) in owners)
    return {cluster.names[row] for row in rows if row is not None}
