"""Leases for Events. Events are stored with a lease, so that etcd deletes them after an hour.

All Events of one minute share a lease, because creating a lease costs as much as writing an Event. An Event can
therefore exist for up to a minute longer.

Source: storage/etcd3/lease_manager.go.
"""

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.storage.interface import Storage

_REUSE_S = 60.0
# The number of Events that share a lease. etcd deletes them at the same time, which delays other requests.
_KEYS_MAX = 1000


class EventLeases:
    def __init__(self, storage: Storage, clock: Clock, ttl_s: int) -> None:
        self._storage = storage
        self._clock = clock
        self._ttl_s = ttl_s
        self._lease = 0
        self._keys = 0
        self._until_s = 0.0

    def forget(self) -> None:
        """Discards the current lease. Call this if the store reports that the lease does not exist.

        That happens after etcd was restored from a snapshot, or after its clock was changed.
        """
        self._lease = 0

    async def get(self) -> int:
        """Returns the lease for a new Event. Raises StorageError."""
        now_s = self._clock.monotonic()
        self._keys += 1
        if not self._lease or now_s >= self._until_s or self._keys > _KEYS_MAX:
            self._until_s, self._keys = now_s + _REUSE_S, 1
            self._lease = await self._storage.lease_grant(self._ttl_s + int(_REUSE_S))
        return self._lease
