"""Counts the pods in a store at every moment, for tests of limits such as a Deployment's `maxSurge`."""

import orjson

from k8sfromscratch.components.etcd.in_process.local import LocalStorage


class PodCounter:
    """Counts the pods that exist and are not being deleted. `most` is the highest number so far."""

    def __init__(self) -> None:
        self.most = 0
        self._alive: set[bytes] = set()

    async def run(self, storage: LocalStorage) -> None:
        """Counts until canceled."""
        async for batch in storage.watch(b"/registry/pods/", b"/registry/pods0", start_revision=1):
            for event in batch.events:
                if event.type == "DELETE" or "deletionTimestamp" in orjson.loads(event.kv.value)["metadata"]:
                    self._alive.discard(event.kv.key)
                else:
                    self._alive.add(event.kv.key)
                self.most = max(self.most, len(self._alive))
