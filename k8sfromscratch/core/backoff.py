"""Exponential backoff: the delay before the next attempt, for every retry of every component.

    backoff_s(FIRST_S, MAX_S, doublings=failures - 1)     if the caller counts its failures
    delay_s = backoff_s(delay_s, MAX_S)                   if the caller keeps its last delay

Callers wait, add jitter, and decide when to start again with the first delay.
"""

import math

REST_FACTOR, REST_MAX_S = 9, 5.0


def backoff_s(delay_s: float, max_s: float, doublings: int = 1) -> float:
    """Returns `delay_s`, doubled `doublings` times, and at most `max_s`. Negative `doublings` count as 0.

    Accepts any number of doublings, although 2 to the power of 1,024 exceeds a float.
    """
    try:
        return min(math.ldexp(delay_s, max(doublings, 0)), float(max_s))
    except OverflowError:
        return float(max_s)


def pace_s(pause_s: float, took_s: float) -> float:
    """Returns the pause after a poll that has taken `took_s`. It is `pause_s`, unless polls need over a tenth of the time.

    On a slow machine, frequent polls would take the processor from the program that they wait for.
    """
    return max(pause_s, min(REST_FACTOR * took_s, REST_MAX_S))
