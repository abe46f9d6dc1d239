"""Decides when a volume's repository is verified, and loses its expired copies.

Both steps read the file lists of all copies, so they cost more than a new copy. The schedule therefore deletes expired
copies in batches.
"""

from collections.abc import Collection

SMALL_BYTES = 256 * 2**20
"""The maintenance of a smaller volume needs only seconds."""
DAY_S = 86400


def is_due(times_s: Collection[int], expired: int, keep: int, used_bytes: int, *, has_failed: bool) -> bool:
    """`times_s` are the times of the stored copies, of which `expired` are no longer needed.

    The first copy of each day is verified. After a failure, each run tries again: that frees a full destination, and a
    damaged repository is reported until it is repaired.
    """
    days = [time_s // DAY_S for time_s in sorted(times_s)]
    is_first_of_day = days[-2:-1] != days[-1:]
    return has_failed or is_first_of_day or used_bytes < SMALL_BYTES or expired > keep // 4
