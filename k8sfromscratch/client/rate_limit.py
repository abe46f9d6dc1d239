"""Delay before a failed key is retried, with the rules of client-go's default limiter. The longer of two delays counts:

backoff of the key      5 ms, doubled with each failure, at most 1000 s; reset after a success
shared token bucket     10 retries a second for all keys, bursts of 100; protects the server if everything fails

Unlike in client-go, each namespace has its own bucket. Otherwise the failures of one tenant would delay all retries.
"""

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.core.backoff import backoff_s

BACKOFF_FIRST_S = 0.005
BACKOFF_MAX_S = 1000.0
RATE_PER_S = 10.0
BURST = 100


class RateLimiter:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._namespaces: dict[str, _Bucket] = {}
        """The buckets of the namespaces with failed keys."""
        self._failures: dict[str, tuple[str, int]] = {}
        """Key -> its namespace, and the number of its failures."""

    def delay_s(self, key: str, namespace: str = "") -> float:
        """Counts a failure of `key`. Returns how long to wait before the next attempt."""
        namespace, failures = self._failures.get(key, (namespace, 0))
        self._failures[key] = namespace, failures + 1
        bucket = self._namespaces.get(namespace) or self._namespaces.setdefault(namespace, _Bucket(self._clock))
        bucket.keys += not failures
        return max(backoff_s(BACKOFF_FIRST_S, BACKOFF_MAX_S, doublings=failures), bucket.take_s())

    def forget(self, key: str) -> None:
        if key in self._failures:
            namespace, _ = self._failures.pop(key)
            self._namespaces[namespace].keys -= 1
            if not self._namespaces[namespace].keys:
                del self._namespaces[namespace]

    def retries(self, key: str) -> int:
        return self._failures.get(key, ("", 0))[1]


class _Bucket:
    """Token bucket that gains RATE_PER_S tokens a second, up to BURST. Its level can be negative: callers then wait
    until their token is available.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.keys = 0
        """The number of failed keys that use it."""
        self._tokens = float(BURST)
        self._counted_at: float | None = None

    def take_s(self) -> float:
        now = self._clock.monotonic()
        if self._counted_at is not None:
            self._tokens = min(self._tokens + (now - self._counted_at) * RATE_PER_S, BURST)
        self._counted_at = now
        self._tokens -= 1
        return max(-self._tokens / RATE_PER_S, 0.0)
