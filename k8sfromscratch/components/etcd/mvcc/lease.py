"""Leases: keys that are deleted unless a client renews their lease.

The caller passes the time, in seconds of one monotonic clock.
"""

import math
from collections.abc import Mapping
from dataclasses import field
from typing import NamedTuple

from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.components.etcd.mvcc.errors import LeaseExists, LeaseNotFound


class LeaseTime(NamedTuple):
    """The time of a lease as all members know it."""

    ttl_s: int
    remaining_s: int = 0
    """The remaining time at the leader's last checkpoint, or 0 without a checkpoint since the last renewal."""


@mutable_record
class Lease:
    id: int
    ttl_s: int
    expires_at: float
    """The time at which the lease expires. It is valid only on the leader."""
    remaining_s: int = 0
    keys: set[bytes] = field(default_factory=set)


class Leases:
    """All leases and the keys that are attached to them.

    invariant: a key is attached to at most one lease, and `_of_key` matches the `keys` of the leases.
    """

    def __init__(self) -> None:
        self._leases: dict[int, Lease] = {}
        self._of_key: dict[bytes, int] = {}

    def grant(self, lease: int, ttl_s: int, now: float) -> Lease:
        if lease in self._leases:
            raise LeaseExists
        granted = self._leases[lease] = Lease(lease, ttl_s, now + ttl_s)
        return granted

    def get(self, lease: int) -> Lease:
        found = self._leases.get(lease)
        if found is None:
            raise LeaseNotFound
        return found

    def keep_alive(self, lease: int, now: float) -> Lease:
        """Renews a lease. Raises LeaseNotFound, also if the lease has expired but is not revoked yet: otherwise the
        client would expect its keys to remain.
        """
        found = self.get(lease)
        if found.expires_at <= now:
            raise LeaseNotFound
        found.expires_at = now + found.ttl_s
        return found

    def promote(self, now: float) -> None:
        """Restarts the time of every lease on a new leader, which does not know the latest renewals.

        A lease gets the remaining time of its last checkpoint, or its full time without one.
        """
        for lease in self._leases.values():
            lease.expires_at = now + (lease.remaining_s or lease.ttl_s)

    def checkpoint(self, lease: int, remaining_s: int) -> None:
        """Stores the remaining time that a leader recorded (0 after a renewal). Ignores revoked leases."""
        if lease in self._leases:
            self._leases[lease].remaining_s = remaining_s

    def find_checkpoints(self, now: float, longer_than_s: float) -> dict[int, int]:
        """Returns the remaining time, rounded up, of each lease to checkpoint: those with a long time to live that are
        neither expired nor just renewed.
        """
        found = {}
        for lease in self.all():
            left_s = math.ceil(lease.expires_at - now)
            if lease.ttl_s > longer_than_s and 0 < left_s < lease.ttl_s:
                found[lease.id] = left_s
        return found

    def times(self) -> dict[int, LeaseTime]:
        return {lease.id: LeaseTime(lease.ttl_s, lease.remaining_s) for lease in self._leases.values()}

    def restore(self, times: Mapping[int, LeaseTime], now: float) -> None:
        """Adds leases with the given times to the existing ones."""
        for lease, time in times.items():
            self.grant(lease, time.ttl_s, now).remaining_s = time.remaining_s

    def revoke(self, lease: int) -> list[bytes]:
        """Removes a lease and returns its keys, sorted. The caller deletes them."""
        found = self.get(lease)
        del self._leases[lease]
        for key in found.keys:
            del self._of_key[key]
        return sorted(found.keys)

    def attach(self, key: bytes, lease: int) -> None:
        """Attaches a key to a lease, or detaches it if `lease` is 0."""
        self.detach(key)
        if lease:
            self.get(lease).keys.add(key)
            self._of_key[key] = lease

    def detach(self, key: bytes) -> None:
        lease = self._of_key.pop(key, 0)
        if lease:
            self._leases[lease].keys.discard(key)

    def expired(self, now: float) -> list[int]:
        return sorted(lease.id for lease in self._leases.values() if lease.expires_at <= now)

    def next_expiry(self) -> float | None:
        return min((lease.expires_at for lease in self._leases.values()), default=None)

    def all(self) -> list[Lease]:
        return [self._leases[number] for number in sorted(self._leases)]

    def __contains__(self, lease: int) -> bool:
        return lease in self._leases
