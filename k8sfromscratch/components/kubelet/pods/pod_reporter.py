"""Reports the status of one pod to the API, and deletes the pod there after it has ended.

It runs in a separate task next to the pod's worker, so that the worker can manage containers while the API is not
available. Only the latest status is sent.

A status that only shows the pod's preparation waits for the next one. A pod that starts quickly therefore causes one
write instead of three.
"""

import asyncio
import logging
from contextlib import suppress

from k8sfromscratch.api.errors import ApiError, Conflict, NotFound
from k8sfromscratch.api.objects import Object, is_deleting, is_newer, key_of, status_of
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.components.kubelet.pods.context import Context
from k8sfromscratch.components.kubelet.pods.decisions.status_patch import (
    build_status_patch,
    find_terminations,
    may_wait,
)
from k8sfromscratch.core.backoff import backoff_s

log = logging.getLogger(__name__)


RETRY_S = 1.0
RETRY_MAX_S = 30.0
FIRST_STATUS_S = 1.0
"""The longest wait of the first status. Until then, kubectl shows Pending instead of ContainerCreating."""
PROGRESS_S = 5.0
"""The longest wait of the status with the sandbox and its addresses."""


class PodReporter:
    """Sends the status of one pod to the API, and deletes the pod there after its end."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._pod: Object = {}
        self._published: Object | None = None
        """The response to the last patch. The watch can still report earlier versions of the pod."""
        self._status: Object | None = None
        self._final = False
        self._deleted_uid = ""
        """The pod whose final DELETE has succeeded. A grace period of 0 does not prove this: the apiserver stores it
        before it removes the pod, and can fail in between.
        """
        self._wake = asyncio.Event()

    def update(self, pod: Object) -> None:
        """Sets the pod as the API last returned it: for a static pod, its mirror pod."""
        # A version goes back only if the store was restored from a backup.
        if self._published is not None and (not is_newer(self._published, pod) or is_newer(self._pod, pod)):
            self._published = None
        self._pod = pod
        self._wake.set()

    def report(self, status: Object, *, final: bool) -> None:
        """Sets the status to send.

        `final` is true if the node has released all resources of the pod, so that it can be deleted.
        """
        if status != self._status or final != self._final:
            for labels in find_terminations(self._status or status_of(self._pod), status):
                self._context.measurements.terminated_containers.labels(*labels).inc()
            self._status, self._final = status, final
            self._wake.set()

    async def run(self) -> None:
        delay_s = RETRY_S
        while True:
            await self._wake.wait()
            await self._wait_for_progress()
            self._wake.clear()
            try:
                await self._send()
                delay_s = RETRY_S
            except (ApiError, TransportError) as error:
                log.warning("pod %s: cannot report the status: %s", key_of(self._pod), error)
                await asyncio.sleep(delay_s)
                delay_s = backoff_s(delay_s, RETRY_MAX_S)
                self._wake.set()

    async def _wait_for_progress(self) -> None:
        has_status = "startTime" in status_of(self._published or self._pod)
        with suppress(TimeoutError):
            async with asyncio.timeout(PROGRESS_S if has_status else FIRST_STATUS_S):
                while self._status is not None and may_wait(self._pod, self._status):
                    self._wake.clear()
                    await self._wake.wait()

    async def _send(self) -> None:
        pod = self._published or self._pod
        if self._status is None or not pod:
            return
        meta = pod["metadata"]
        patch = build_status_patch(pod, self._status)
        try:
            if patch is not None:
                patch["metadata"] = {"uid": meta["uid"]}
                written = await self._context.client.patch(
                    PODS, meta["name"], patch, meta["namespace"], patch_type="strategic", subresource="status"
                )
                is_current = self._pod["metadata"]["uid"] == meta["uid"] and not is_newer(self._pod, written)
                self._published = written if is_current else None
            if self._final and is_deleting(pod) and meta["uid"] != self._deleted_uid:
                await self._context.client.delete(
                    PODS, meta["name"], meta["namespace"], uid=meta["uid"], grace_period_s=0
                )
                self._deleted_uid = meta["uid"]
        except NotFound:
            log.debug("pod %s/%s is gone already", meta["namespace"], meta["name"])
        except Conflict as error:
            log.info("pod %s/%s was replaced: %s", meta["namespace"], meta["name"], error)
