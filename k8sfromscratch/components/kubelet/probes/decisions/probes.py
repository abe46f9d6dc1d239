"""Container probes: reads their definitions, and converts their results into the health of a container.

`ProbeTally` changes its result after `successThreshold` successes or `failureThreshold` failures in a row.
`HealthTally` combines the three probes of a container. Until the startup probe succeeds, the others do not run. If the
startup or liveness probe fails, the container must be restarted. The readiness probe only sets `ready`.
"""

from collections.abc import Mapping
from dataclasses import field
from typing import Any, Literal

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import mutable_record, record
from k8sfromscratch.core.containers.runtime_state import Health

Kind = Literal["startup", "liveness", "readiness"]
KINDS: tuple[Kind, ...] = ("startup", "liveness", "readiness")
HANDLERS = ("exec", "httpGet", "tcpSocket", "grpc")


class UnsupportedProbe(Exception):
    """The probe uses a handler that is not supported."""


@record
class Probe:
    """One probe. `handler` is its type and `action` the handler's fields, for example `{"path": "/", "port": 80}`."""

    kind: Kind
    handler: str
    action: Mapping[str, Any]
    initial_delay_s: int = 0
    period_s: int = 10
    timeout_s: int = 1
    success_threshold: int = 1
    failure_threshold: int = 3
    grace_s: int | None = None


def read_probes(container: Object) -> dict[Kind, Probe]:
    """Returns the probes of a container. Raises UnsupportedProbe."""
    found: dict[Kind, Probe] = {}
    for kind in KINDS:
        body = container.get(f"{kind}Probe")
        if not body:
            continue
        handler = next((h for h in HANDLERS if body.get(h) is not None), "")
        if not handler:
            raise UnsupportedProbe(f"{kind} probe of container {container['name']} has no handler that is supported")
        found[kind] = Probe(
            kind=kind,
            handler=handler,
            action=body[handler],
            initial_delay_s=int(body.get("initialDelaySeconds") or 0),
            period_s=int(body.get("periodSeconds") or 10),
            timeout_s=int(body.get("timeoutSeconds") or 1),
            success_threshold=int(body.get("successThreshold") or 1),
            failure_threshold=int(body.get("failureThreshold") or 3),
            grace_s=body.get("terminationGracePeriodSeconds"),
        )
    return found


def health_before_probes(container: Object) -> Health:
    """Returns the health of a running container before its first probe result.

    With a readiness probe, it is not ready yet.
    """
    started = not container.get("startupProbe")
    return Health(started, started and not container.get("readinessProbe"))


@mutable_record
class ProbeTally:
    """Counts the results of one probe.

    `verdict` is the current result. Before the first result, a container is alive, but not ready and not started.
    """

    probe: Probe
    verdict: bool = field(init=False)
    message: str = ""
    _last: bool | None = None
    _run: int = 0

    def __post_init__(self) -> None:
        self.verdict = self.probe.kind == "liveness"

    def note(self, success: bool, message: str) -> None:
        self._run = self._run + 1 if success == self._last else 1
        self._last = success
        if not success:
            self.message = message
        if self._run >= (self.probe.success_threshold if success else self.probe.failure_threshold):
            self.verdict = success

    @property
    def failed_for_good(self) -> bool:
        return self._last is False and self._run >= self.probe.failure_threshold


@mutable_record
class HealthTally:
    """Combines the probes of one running container."""

    name: str
    tallies: dict[Kind, ProbeTally]

    @classmethod
    def of(cls, container: Object, known: Health | None = None) -> "HealthTally":
        """Creates the tally of a container.

        `known` is the container's health in the API. It prevents a restart of the kubelet from making the container
        unready.
        """
        tally = cls(container["name"], {kind: ProbeTally(probe) for kind, probe in read_probes(container).items()})
        if known is not None:
            for kind, verdict in (("startup", known.started), ("readiness", known.ready)):
                if kind in tally.tallies:
                    tally.tallies[kind].verdict = verdict
        return tally

    def asks(self, kind: Kind) -> bool:
        """Returns whether this probe must run now."""
        started = self._started()
        return not started if kind == "startup" else started

    def note(self, kind: Kind, success: bool, message: str) -> None:
        self.tallies[kind].note(success, message)

    def health(self) -> Health:
        started = self._started()
        readiness = self.tallies.get("readiness")
        ready = started and (readiness is None or readiness.verdict)
        for kind in ("startup", "liveness"):
            tally = self.tallies.get(kind)
            if tally is not None and tally.failed_for_good:
                return Health(started, ready, f"Container {self.name} failed {kind} probe", tally.probe.grace_s)
        return Health(started, ready)

    def _started(self) -> bool:
        startup = self.tallies.get("startup")
        return startup is None or startup.verdict
