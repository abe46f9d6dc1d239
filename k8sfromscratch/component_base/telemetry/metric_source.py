"""Metrics that cost little until a client reads them.

    request ─► observe() ─► dictionaries and FastHistograms ◄─ collect() ◄─ registry ◄─ GET /metrics

Counters of prometheus_client lock, and importing the library takes a twentieth of the start of `kfs up`. Parts that every
request uses are therefore sources, and import the library in `collect`.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry
    from prometheus_client.core import Metric


class MetricSource(Protocol):
    def collect(self) -> "Iterable[Metric]":
        """Returns the present values."""
        ...


def register_source(registry: "CollectorRegistry", source: MetricSource) -> None:
    registry.register(source)
