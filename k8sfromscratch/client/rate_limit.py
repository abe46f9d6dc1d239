"""Delay before a failed key is retried, with the rules of client-go's default limiter. The longer of two delays counts:

backoff of the key      5 ms, doubled with each failure, at most 1000 s; reset after a success
shared token bucket     10 retries a second for all keys, bursts of 100; protects the server if everything fails
"""

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.core.backoff import backoff_s

BACKOFF_FIRST_S = 0.005
BACKOFF_MAX_S = 1000.0
RATE_PER_S = 10.0
BURST = 100


class RateLimiter:
    def __init__(self, clock: Clock) -> None:
        self._failures: dict[str, int] = {}
        self._bucket = _Bucket(clock)

    def delay_s(self, key: str) -> float:
        """Counts a failure of `key`. Returns how long to wait before the next attempt."""
        failures = self._failures.get(key, 0)
        self._failures[key] = failures + 1
        own_s = backoff_s(BACKOFF_FIRST_S, BACKOFF_MAX_S, doublings=failures)
        return max(own_s, self._bucket.take_s())

    def forget(self, key: str) -> None:
        self._failures.pop(key, None)

    def retries(self, key: str) -> int:
        return self._failures.get(key, 0)


class _Bucket:
    """Token bucket that gains RATE_PER_S tokens a second, up to BURST. Its level can be negative: callers then wait
    until their token is available.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._tokens = float(BURST)
        self._counted_at: float | None = None

    def take_s(self) -> float:
        now = self._clock.monotonic()
        if self._counted_at is not None:
            self._tokens = min(self._tokens + (now - self._counted_at) * RATE_PER_S, BURST)
        self._counted_at = now
        self._tokens -= 1
        return max(-self._tokens / RATE_PER_S, 0.0)
