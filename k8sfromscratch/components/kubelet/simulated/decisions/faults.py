"""Decides which faults a client of a simulated cluster meets.

Each fault is something that a real cluster does, so a correct controller survives all of them. The caller gives each
request its own random source, made from the seed and the request. The decisions then do not depend on the order in which
requests of different kinds arrive.
"""

from collections.abc import Callable
from dataclasses import fields

from k8sfromscratch.api.errors import ApiError, InternalError, ServiceUnavailable, Timeout, TooManyRequests
from k8sfromscratch.common.records import record

RETRY_AFTER_S = 1
RESTART_S = 3.0
"""Time in which a restarting apiserver accepts no requests."""
WEBHOOK_DELAY_MAX_S = 10.0
"""The default timeout of admission webhooks."""
WRITES = frozenset({"create", "update", "patch", "delete", "deletecollection"})


@record
class Faults:
    """Faults between clients and the apiserver. Shares are numbers from 0 (never) to 1 (always).

    seed                  selects the faults; the same seed repeats them
    conflicts             share of updates and patches just before which another client writes the object; an update with
                          the old resourceVersion is rejected (409)
    rejected_requests     share of requests that fail before the apiserver executes them (429, 500, 503)
    lost_answers          share of writes that are executed but answered with a timeout (504)
    delay_max_s           upper limit of the random delay of each request and each watch event, in seconds
    broken_watches        share of watch events after which the connection breaks
    expired_watches       share of watches whose resourceVersion is too old (410), so that the client must list again
    restarts              share of requests at which the apiserver restarts: all watches break, and for 3 seconds, all
                          requests fail (503)
    slow_webhooks         share of writes that an admission webhook delays by up to 10 seconds
    """

    seed: int = 0
    conflicts: float = 0.2
    rejected_requests: float = 0.05
    lost_answers: float = 0.05
    delay_max_s: float = 0.2
    broken_watches: float = 0.05
    expired_watches: float = 0.2
    restarts: float = 0.0
    slow_webhooks: float = 0.0

    def __post_init__(self) -> None:
        for field in fields(self):
            value = getattr(self, field.name)
            if field.name != "seed" and (value < 0 or (field.name != "delay_max_s" and value > 1)):
                raise ValueError(f"{field.name}={value} is not between 0 and {'1' if value > 1 else 'infinity'}")


@record
class RequestFaults:
    """The faults of one request. `rejection` is the answer instead of an execution, `lost_answer` the one after it."""

    delay_s: float
    answer_delay_s: float
    has_conflict: bool = False
    is_expired: bool = False
    rejection: ApiError | None = None
    lost_answer: ApiError | None = None
    is_restart: bool = False
    webhook_delay_s: float = 0.0


def choose_request_faults(faults: Faults, verb: str, random: Callable[[], float]) -> RequestFaults:
    """Chooses the faults of one request. `verb` is that of RBAC, for example `update` or `watch`.

    `random` returns numbers from 0 to 1, without 1.
    """
    delay_s, answer_delay_s = (random() * faults.delay_max_s for _ in range(2))
    is_rejected, is_lost, has_conflict, is_expired = (
        random() < share
        for share in (faults.rejected_requests, faults.lost_answers, faults.conflicts, faults.expired_watches)
    )
    rejections = _rejections()
    rejection = rejections[int(random() * len(rejections))] if is_rejected else None
    # These draw no numbers if their share is 0, so that older seeds still select the same faults.
    is_restart = faults.restarts > 0 and random() < faults.restarts
    is_slow = faults.slow_webhooks > 0 and verb in WRITES and random() < faults.slow_webhooks
    return RequestFaults(
        delay_s,
        answer_delay_s,
        has_conflict=has_conflict and verb in ("update", "patch"),
        is_expired=is_expired and verb == "watch",
        rejection=rejection,
        lost_answer=_timeout() if is_lost and verb in WRITES else None,
        is_restart=is_restart,
        webhook_delay_s=random() * WEBHOOK_DELAY_MAX_S if is_slow else 0.0,
    )


def _rejections() -> tuple[ApiError, ...]:
    """Returns what apiservers answer when they are overloaded, when etcd elects a leader, and while they start."""
    return (
        TooManyRequests(
            "the server has received too many requests and has asked us to try again later",
            retry_after_s=RETRY_AFTER_S,
        ),
        InternalError("etcdserver: leader changed"),
        ServiceUnavailable("the server is currently unable to handle the request"),
    )


def _timeout() -> ApiError:
    return Timeout("Timeout: request did not complete within requested timeout - context deadline exceeded")
