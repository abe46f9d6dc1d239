"""Checks linearizability: whether the operations on a register have an order that respects real time and explains every
read.

Written values are unique, so each read identifies its write, and no search is necessary (Gibbons and Korach, "Testing
shared memories", 1997). A write and its reads form a cluster. In a valid order, the operations of a cluster are
adjacent. An operation precedes another one if it returned before the other was called. Therefore cluster X must precede
cluster Y if this is true for any of their operations:

    the earliest return in X < the latest call in Y

An order exists if no read returned before its write was called, and no two clusters must precede each other. (Longer
cycles need no check. Of two edges without a common end, the one that starts at the earlier return also reaches the end
of the other, so every longer cycle contains a shorter one.)

An operation takes effect between its call and its return. An operation with unknown result never returns: it may take
effect at any later time, or never.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import combinations


@dataclass(frozen=True, slots=True)
class Operation:
    """A write of `value`, or a read that returned it. `returned` is None if the result of a write is unknown. Reads
    without a result are ignored.
    """

    called: int
    returned: int | None
    write: bool
    value: bytes | None


@dataclass(slots=True)
class _Cluster:
    write_called: float
    write_returned: float
    first_return: float
    last_call: float
    read: bool = False


def is_linearizable(history: Sequence[Operation], initial: bytes | None = None) -> bool:
    """Returns whether the history is linearizable. Raises ValueError if a value is written twice."""
    clusters = {initial: _Cluster(-math.inf, -math.inf, -math.inf, -math.inf)}
    for op in history:
        if op.write:
            if op.value in clusters:
                raise ValueError(f"{op.value!r} is written twice")
            end = math.inf if op.returned is None else op.returned
            clusters[op.value] = _Cluster(op.called, end, end, op.called)
    for op in history:
        if op.write or op.returned is None:
            continue
        cluster = clusters.get(op.value)
        if cluster is None or op.returned < cluster.write_called:
            return False
        cluster.first_return, cluster.last_call = (
            min(cluster.first_return, op.returned),
            max(cluster.last_call, op.called),
        )
        cluster.read = True
    # If the result of a write is unknown and no read returned its value, it may never have taken effect.
    happened = [each for each in clusters.values() if each.read or each.write_returned != math.inf]
    return not any(x.first_return < y.last_call and y.first_return < x.last_call for x, y in combinations(happened, 2))
