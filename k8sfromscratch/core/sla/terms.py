"""Reads the spec of a ServiceSLA. The apiserver has checked it and has set the defaults."""

from decimal import Decimal
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import parse_duration_s
from k8sfromscratch.common.records import record

SERVICE_SLAS = Resource(
    group="k8sfromscratch.io",
    version="v1alpha1",
    kind="ServiceSLA",
    plural="serviceslas",
    singular="servicesla",
    subresources=("status",),
    custom=True,
)


@record
class Prices:
    """Prices per hour of what pods request, in any currency."""

    cpu: Decimal = Decimal("0.03")
    memory_gb: Decimal = Decimal("0.004")


@record
class Probe:
    """The request that the controller sends to each pod. `port` is a number, a name, or None for the first port."""

    path: str
    port: int | str | None
    scheme: str
    interval_s: float
    timeout_s: float

    def describe(self) -> str:
        """Returns a text that is equal for probes with comparable results."""
        port = f"port {self.port}" if self.port is not None else "first port"
        return f"GET {self.path} over {self.scheme.upper()}, {port}, within {self.timeout_s:g}s"


@record
class Terms:
    """The spec. A limit that the agreement does not contain is None."""

    selector: dict[str, Any]
    success_percent: Decimal | None
    latency_s: float | None
    cost_per_h: Decimal | None
    window_s: float
    probe: Probe
    is_observing: bool
    replicas_max: int
    cool_down_s: float

    @property
    def failures_allowed(self) -> float:
        """The share of requests that may fail. Without a limit, all may fail."""
        return 1.0 if self.success_percent is None else float(100 - self.success_percent) / 100


def read_terms(sla: Object) -> Terms:
    spec = sla["spec"]
    agreement, probe = spec["agreement"], spec["probe"]
    success, latency, cost = (agreement.get(name) for name in ("success", "averageLatency", "cost"))
    return Terms(
        selector=spec["selector"],
        success_percent=Decimal(success) if success else None,
        latency_s=parse_duration_s(latency) if latency else None,
        cost_per_h=Decimal(cost.removesuffix("/h")) if cost else None,
        window_s=parse_duration_s(spec["window"]),
        probe=Probe(
            probe["path"],
            probe.get("port"),
            probe["scheme"].lower(),
            float(probe["intervalSeconds"]),
            float(probe["timeoutSeconds"]),
        ),
        is_observing=spec["mode"] == "Observe",
        replicas_max=spec["maxReplicas"],
        cool_down_s=float(spec["coolDownSeconds"]),
    )
