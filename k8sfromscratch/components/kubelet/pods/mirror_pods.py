"""Creates and deletes mirror pods, so that the API contains each static pod exactly once.

If a user deletes a mirror pod, the kubelet creates it again. The static pod continues to run. `PodReporter` reports the
status of the static pod through its mirror pod.
"""

import asyncio
import logging
from collections.abc import Callable

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object, is_deleting, key_of
from k8sfromscratch.api.pods.static_pods import is_mirror_of, is_mirror_pod
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.components.kubelet.decisions.static_pods import build_mirror_pod
from k8sfromscratch.components.kubelet.node.node_pods import NodePods
from k8sfromscratch.components.kubelet.node.registration import NodeReporter
from k8sfromscratch.core.backoff import backoff_s

log = logging.getLogger(__name__)

RETRY_S, RETRY_MAX_S = 1.0, 30.0


class MirrorPods:
    """The mirror pods of one node. `is_running(key)` returns whether the node still runs a pod with this name."""

    def __init__(
        self, client: Client, reporter: NodeReporter, pods: NodePods, is_running: Callable[[str], bool]
    ) -> None:
        self._client, self._reporter, self._pods, self._is_running = client, reporter, pods, is_running
        self._wake = asyncio.Event()

    def poke(self) -> None:
        """Must be called when a static pod, a mirror pod or the worker of a static pod has changed."""
        self._wake.set()

    async def run(self) -> None:
        await self._pods.bound.wait_synced()
        delay_s = RETRY_S
        while True:
            await self._wake.wait()
            self._wake.clear()
            if await self._reconcile():
                delay_s = RETRY_S
            else:
                await asyncio.sleep(delay_s)
                delay_s = backoff_s(delay_s, RETRY_MAX_S)
                self._wake.set()

    async def _reconcile(self) -> bool:
        """Returns whether all mirror pods are as wanted, or will be after the next event."""
        wanted = {key_of(pod): pod for pod in self._pods.static.values()}
        if wanted and self._reporter.node is None:
            return False
        try:
            for pod in self._pods.bound.store.list():
                if is_mirror_pod(pod) and self._is_obsolete(pod, wanted.get(key_of(pod))):
                    await self._delete(pod)
            for key, static in wanted.items():
                if self._reporter.node is not None and self._pods.bound.store.get(key) is None:
                    await self._client.create(PODS, build_mirror_pod(static, self._reporter.node))
        except (ApiError, TransportError) as error:
            log.warning("cannot update the mirror pods: %s", error)
            return False
        return True

    def _is_obsolete(self, mirror: Object, static: Object | None) -> bool:
        if static is None:
            return not self._is_running(key_of(mirror))
        return is_deleting(mirror) or not is_mirror_of(mirror, static)

    async def _delete(self, mirror: Object) -> None:
        meta = mirror["metadata"]
        try:
            await self._client.delete(PODS, meta["name"], meta["namespace"], uid=meta["uid"], grace_period_s=0)
        except NotFound:
            log.debug("mirror pod %s is gone already", key_of(mirror))
