"""EventRateLimit: limits the rate of new Events in total, or for each namespace, user, or source and object.

    limits:
    - {type: Namespace, qps: 50, burst: 100, cacheSize: 2000}

Each key has a token bucket, which contains at most `burst` tokens and receives `qps` tokens per second.

Source: plugin/pkg/admission/eventratelimit.
"""

import hashlib
from collections.abc import Callable, Mapping
from typing import Any, Literal

from pydantic import Field

from k8sfromscratch.api.errors import TooManyRequests
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import EVENTS
from k8sfromscratch.common.bounded_cache import ENTRY_BYTES, RecentCache
from k8sfromscratch.core.admission.types import AdmissionRequest, Monotonic, Plugin
from k8sfromscratch.core.configuration_model import ConfigurationModel
from k8sfromscratch.core.view import View

CACHE_SIZE = 4096
"""The maximum number of buckets if a limit has no cacheSize.

The least recently used bucket is deleted first. A new bucket is full.
"""


class Limit(ConfigurationModel):
    type: Literal["Server", "Namespace", "User", "SourceAndObject"]
    qps: int = Field(gt=0)
    burst: int = Field(gt=0)
    cache_size: int = Field(0, ge=0, alias="cacheSize")


class EventRateLimitConfiguration(ConfigurationModel):
    api_version: Literal["eventratelimit.admission.k8s.io/v1alpha1"] = Field(alias="apiVersion")
    kind: Literal["Configuration"]
    limits: list[Limit] = Field(min_length=1)


class EventRateLimit(Plugin):
    name = "EventRateLimit"
    resources = (EVENTS,)

    def __init__(self, configuration: EventRateLimitConfiguration, monotonic: Monotonic) -> None:
        self._enforcers = [_Enforcer(limit, monotonic) for limit in configuration.limits]

    def validate(self, request: AdmissionRequest, view: View) -> None:
        """Raises TooManyRequests if a limit rejects the event."""
        if request.resource != EVENTS or request.dry_run or request.operation not in ("CREATE", "UPDATE"):
            return
        # Each limit counts the event, even if another limit rejects it.
        reached = [problem for enforcer in self._enforcers if (problem := enforcer.take(request)) is not None]
        if reached:
            raise TooManyRequests(reached[0] if len(reached) == 1 else f"[{', '.join(reached)}]", retry_after_s=1)


class _Enforcer:
    def __init__(self, limit: Limit, monotonic: Monotonic) -> None:
        self._limit, self._monotonic = limit, monotonic
        size = limit.cache_size or CACHE_SIZE
        self._buckets = RecentCache[bytes, tuple[float, float]](
            size, size * (ENTRY_BYTES + hashlib.sha256().digest_size)
        )
        """The buckets by the hash of their key, which can be long: (number of tokens, time at which it was counted)."""

    def take(self, request: AdmissionRequest) -> str | None:
        """Removes a token from the bucket. Returns an error message if the bucket is empty."""
        limit, now_s = self._limit, self._monotonic()
        key = _KEYS[limit.type](request)
        digest = hashlib.sha256(key.encode()).digest()
        tokens, then_s = self._buckets.get(digest) or (float(limit.burst), now_s)
        tokens = min(float(limit.burst), tokens + (now_s - then_s) * limit.qps)
        has_token = tokens >= 1
        self._buckets.put(digest, (tokens - 1 if has_token else tokens, now_s))
        return None if has_token else f"limit reached on type {limit.type} for key {key}"


def _source_and_object(request: AdmissionRequest) -> str:
    event: Object = request.obj or {}
    source, regarding = event.get("source") or {}, event.get("involvedObject") or {}
    fields = ("kind", "namespace", "name", "uid", "apiVersion")
    return "".join(
        [source.get("component", ""), source.get("host", ""), *(regarding.get(field, "") for field in fields)]
    )


_KEYS: Mapping[str, Callable[[AdmissionRequest], Any]] = {
    "Server": lambda request: "",
    "Namespace": lambda request: request.namespace,
    "User": lambda request: request.user.name,
    "SourceAndObject": _source_and_object,
}
