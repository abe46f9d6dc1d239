"""Keeps all pods away from volumes that any node can use. A cordon cannot do that, so the kubelets refuse to start them."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from k8sfromscratch.api.objects import Object, controller_of, key_of, spec_of
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.disruption.disruption import POLL_S, Disruption
from k8sfromscratch.provisioning.disruption.drain import DRAIN_TIMEOUT_S, require_unused
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.local_volumes import LocalVolume, list_users
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster


def list_scheduled_users(api: MasterRemote, volumes: Sequence[LocalVolume]) -> list[Object]:
    return [pod for pod in list_users(volumes, api.list_volume_objects()["pods"]) if spec_of(pod).get("nodeName")]


def require_stoppable(cluster: ObservedCluster, users: Sequence[Object]) -> None:
    """Raises StepFailed unless these pods can end, and would return."""
    if bare := [key_of(pod) for pod in users if not controller_of(pod)]:
        raise StepFailed(
            f"no controller would start the pods {', '.join(bare)} again: delete them", code=Code.UNMANAGED_PODS
        )
    for pod in users:
        if (node := spec_of(pod)["nodeName"]) not in cluster.responding:
            raise StepFailed(
                f"the pod {key_of(pod)} may still write on {node}, which is not reached: start or fence that machine",
                code=Code.VOLUME_IN_USE,
            )


@contextmanager
def closing(cluster: ObservedCluster, api: MasterRemote, volumes: Sequence[LocalVolume]) -> Iterator[None]:
    """No container uses the volumes during the block. `confirm_workloads` waits for their return. Raises StepFailed."""
    try:
        for volume in volumes:
            api.close_volume(volume.name)
        if volumes:
            _end_users(cluster, api, volumes)
        yield
    finally:
        for volume in volumes:
            api.close_volume(volume.name, is_closed=False)


def _end_users(cluster: ObservedCluster, api: MasterRemote, volumes: Sequence[LocalVolume]) -> None:
    deployment = cluster.deployment
    users = list_scheduled_users(api, volumes)
    require_stoppable(cluster, users)
    for node in sorted({spec_of(pod)["nodeName"] for pod in users}):
        Disruption(deployment, api, node, only=[*map(key_of, users)]).record()
    try:
        evict(api, users)
    except StepFailed as error:
        raise StepFailed(
            f"{error}\nAll pods of the volume must stop: scale their workloads to 0", code=Code.DRAIN_FAILED
        ) from error
    uids = {pod["metadata"]["uid"] for pod in users}
    for attempt in deployment.clock.repeat(DRAIN_TIMEOUT_S * deployment.data.timeout_factor, POLL_S):
        left = [key_of(pod) for pod in list_scheduled_users(api, volumes) if pod["metadata"]["uid"] in uids]
        if not left:
            break
        if attempt.is_last:
            raise StepFailed(f"the pods {', '.join(left)} do not end: run `kfs cluster check`", code=Code.VOLUME_IN_USE)
    for name, remote in cluster.responding.items():
        require_unused(remote, [replace(volume, node=name) for volume in volumes])


def evict(api: MasterRemote, pods: Sequence[Object]) -> None:
    for pod in pods:
        api.evict(pod["metadata"]["namespace"], pod["metadata"]["name"])
