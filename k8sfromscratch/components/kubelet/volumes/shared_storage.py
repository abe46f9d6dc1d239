"""Watches this node's way to the shared storage: mounts an NFS export, and labels the node while the storage responds.

Only one request waits for the server at a time, in a thread of its own. The kubelet continues if that never ends.
"""

import asyncio
import logging
import os
from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, labels_of
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.api.volume_fields import SHARED_LABEL
from k8sfromscratch.client import Client, EventRecorder
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.linux.detached import detach
from k8sfromscratch.volume_store import shared

log = logging.getLogger(__name__)

WORKING_S = 30.0
FAILING_S = 5.0
"""The intervals of the checks. Each one starts a program, and each start of a container has its own check."""
LABEL_S = 2.0


class SharedStorage:
    def __init__(self, root: Path, client: Client, node: Callable[[], Object | None], events: EventRecorder) -> None:
        """`root` is the link of `volume_store.shared`. `node` returns None until the node is registered."""
        self.root = root
        self._client, self._node, self._events = client, node, events
        self._probe: Future[os.statvfs_result] | None = None
        self._problem = ""

    async def require(self) -> os.statvfs_result:
        """Returns the storage's free space. Raises OSError with a text that names it, TimeoutError if it hangs."""
        source = shared.read_source(self.root)

        def probe() -> os.statvfs_result:
            shared.mount(source)
            shared.wait_for_server(self.root)
            return shared.probe(self.root)

        if self._probe is None or self._probe.done():
            self._probe = detach(probe)
        try:
            return await asyncio.wait_for(asyncio.wrap_future(self._probe), shared.ANSWER_S)
        except TimeoutError:
            raise TimeoutError(f"the shared storage {source} does not respond within {shared.ANSWER_S} s") from None
        except OSError as error:
            raise OSError(f"the shared storage {source} cannot be used: {error}") from error

    async def run(self) -> None:
        clock, is_working, due_s = asyncio.get_running_loop().time, False, 0.0
        while True:
            if not self.root.is_symlink():
                is_working, due_s = False, 0.0
            elif clock() >= due_s:
                is_working = await self._check()
                due_s = clock() + (WORKING_S if is_working else FAILING_S)
            await self._label(is_working)
            await asyncio.sleep(LABEL_S)

    async def _check(self) -> bool:
        problem = ""
        try:
            await self.require()
        except OSError as error:
            problem = str(error)
        if problem != self._problem and (node := self._node()):
            if problem:
                log.warning("%s", problem)
                self._events.event(node, "Warning", "SharedStorageFailed", problem)
            else:
                self._events.event(node, "Normal", "SharedStorageReady", "the shared storage works again")
            self._problem = problem
        return not problem

    async def _label(self, is_working: bool) -> None:
        """The known node can be ten seconds old, so a change can need that long."""
        node = self._node()
        if node is None or (SHARED_LABEL in labels_of(node)) == is_working:
            return
        patch = {"metadata": {"labels": {SHARED_LABEL: "true" if is_working else None}}}
        try:
            await self._client.patch(NODES, node["metadata"]["name"], patch)
        except (ApiError, TransportError) as error:
            log.warning("cannot report the state of the shared storage: %s", error)
