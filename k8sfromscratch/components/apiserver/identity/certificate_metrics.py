"""How long the client certificates of requests are still valid. An alert warns before users lose their access."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from k8sfromscratch.component_base.telemetry.histogram import FastHistogram

if TYPE_CHECKING:
    from prometheus_client.core import Metric

_HOUR_S = 3600
_DAY_S = 24 * _HOUR_S
_BOUNDS_S = (
    0,
    _HOUR_S // 2,
    _HOUR_S,
    2 * _HOUR_S,
    6 * _HOUR_S,
    12 * _HOUR_S,
    _DAY_S,
    2 * _DAY_S,
    4 * _DAY_S,
    7 * _DAY_S,
    30 * _DAY_S,
    90 * _DAY_S,
    180 * _DAY_S,
    360 * _DAY_S,
)


class CertificateExpirations:
    def __init__(self) -> None:
        self._left = FastHistogram(_BOUNDS_S)

    def observe(self, left_s: float) -> None:
        """Records a request whose certificate expires in `left_s` seconds. The value is negative if it has expired."""
        self._left.observe(left_s)

    def collect(self) -> "Iterator[Metric]":
        from prometheus_client.core import HistogramMetricFamily

        family = HistogramMetricFamily(
            "apiserver_client_certificate_expiration_seconds",
            "Remaining lifetime of the client certificate of each request.",
        )
        family.add_metric([], self._left.accumulate(), self._left.total)
        yield family
