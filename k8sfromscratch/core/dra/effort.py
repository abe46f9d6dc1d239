"""Divides the search for devices into slices, so that costly claims cannot stop the scheduler.

The search raises `Paused` when its slice is spent. The results for nodes and devices are cached, so the next decision
for the same pod continues where this one stopped. The unit is the cost of CEL, about 0.1 to 0.5 µs.
"""

import math

from k8sfromscratch.common.records import mutable_record

SLICE = 50_000
ATTEMPT_MAX = 20_000_000
"""An attempt to schedule a pod fails after this effort. Upstream ends the search after 10 s (`filterTimeout`)."""
EVALUATION = 100
"""Preparing the evaluation of a selector."""
STEP = 10
"""Trying one device."""


class Paused(Exception):
    """The slice is spent."""


@mutable_record
class Effort:
    """The effort of one slice. By default, it has no limit."""

    limit: float = math.inf
    spent: float = 0

    def check(self) -> None:
        """Raises Paused if no further work may begin."""
        if self.spent >= self.limit:
            raise Paused
