"""Runs the simulated Raft group with 200 seeds and checks its invariants.

`KFS_SEEDS` sets another number (`make soak`: 10,000).
"""

import os

from tests.support.raftsim.run import run
from tests.support.seeds import list_seeds

SEEDS = int(os.environ.get("KFS_SEEDS", "200"))


def test_invariants_hold_for_each_seed() -> None:
    for seed in list_seeds(SEEDS):
        try:
            run(seed)
        except AssertionError as error:
            raise AssertionError(
                f"seed {seed}: {error}; again: python -m tests.support.raftsim --seed {seed}"
            ) from error


def test_seeds_that_once_failed() -> None:
    """Seed 1133 once failed: the last voter did not know that it was the only one.

    The other members knew it and had longer logs, but could not vote.
    """
    for seed in (1133,):
        run(seed)


def test_the_same_seed_gives_the_same_run() -> None:
    assert run(3) == run(3)
    assert run(3) != run(4)
