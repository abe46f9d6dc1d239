"""The limits for a machine's clock and disk, on which the preflight and `check` agree."""

from collections.abc import Sequence

CLOCK_APART_S = 5
"""Maximum difference to the control host's clock, because certificates and leases depend on the clocks. Two machines
differ by at most twice this value.
"""
FREE_MIN_MB = 300
"""A deployment needs this much, because it replaces the parts of the project one after the other."""


def measure_clock_offset_s(own_s: Sequence[float], asked_s: tuple[float, float]) -> float:
    """Returns how far a machine's first and last time are outside of the control host's, or 0 if that is harmless."""
    offset_s = min(own_s[0] - asked_s[0], 0.0) or max(own_s[-1] - asked_s[1], 0.0)
    return offset_s if abs(offset_s) > CLOCK_APART_S else 0
