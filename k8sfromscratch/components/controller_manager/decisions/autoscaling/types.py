"""Values that the modules of this package share."""

from datetime import datetime

from k8sfromscratch.common.records import record


@record
class Settings:
    """The controller manager's flags `--horizontal-pod-autoscaler-*`."""

    sync_period_s: float = 15.0
    downscale_stabilization_s: float = 300.0
    tolerance: float = 0.1
    cpu_initialization_period_s: float = 300.0
    initial_readiness_delay_s: float = 30.0


@record
class Tolerances:
    """How much the usage may differ from the target before the size changes, as a share of the target."""

    down: float
    up: float

    def cover(self, ratio: float) -> bool:
        """Returns whether the size can stay. `ratio` is the usage divided by the target."""
        return 1.0 - self.down <= ratio <= 1.0 + self.up


@record
class Sample:
    """The value of a metric for one pod, in thousandths: the average of the `window_s` before `taken_at`."""

    value_m: int
    taken_at: datetime
    window_s: float


class MetricUnavailable(Exception):
    """A metric has no value from which a size follows. The message states the reason."""
