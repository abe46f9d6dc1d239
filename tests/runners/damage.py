"""Plays random sequences of damage and commands on fake machines, and follows the advice of each failure.

    python -m tests.runners.damage                          2,500 sequences
    python -m tests.runners.damage --first=17 --count=1     repeats one of them

`tests.support.fake_machines.damage` describes the test.
"""

import argparse
import gc
import logging
import random
import sys

from tests.support.fake_machines.caches import use_caches
from tests.support.fake_machines.damage import SHAPES, STATES, play
from tests.support.fake_machines.operator import COMMANDS
from tests.support.seeds import FIRST_SEED


def play_random(seed: int) -> None:
    rng = random.Random(seed)
    rounds = [(rng.sample([*STATES], rng.randint(1, 3)), rng.choice([*COMMANDS])) for _ in range(rng.randint(1, 2))]
    play(rng.choice([*SHAPES]), rounds, seed)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--first", type=int, default=FIRST_SEED)
    parser.add_argument("--count", type=int, default=2500)
    options = parser.parse_args()
    failed = 0
    logging.disable()
    gc.set_threshold(100_000)
    for seed in range(options.first, options.first + options.count):
        try:
            with use_caches():
                play_random(seed)
        except AssertionError as error:
            failed += 1
            print(f"FAILED {seed}: {error}\n", flush=True)
    print(f"{failed} of {options.count} sequences failed")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
