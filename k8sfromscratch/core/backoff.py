"""Exponential backoff: the delay before the next attempt, for every retry of every component.

    backoff_s(FIRST_S, MAX_S, doublings=failures - 1)     if the caller counts its failures
    delay_s = backoff_s(delay_s, MAX_S)                   if the caller keeps its last delay

Callers wait, add jitter, and decide when to start again with the first delay.
"""

import math


def backoff_s(delay_s: float, max_s: float, doublings: int = 1) -> float:
    """Returns `delay_s`, doubled `doublings` times, and at most `max_s`. Negative `doublings` count as 0.

    Accepts any number of doublings, although 2 to the power of 1,024 exceeds a float.
    """
    try:
        return min(math.ldexp(delay_s, max(doublings, 0)), float(max_s))
    except OverflowError:
        return float(max_s)
