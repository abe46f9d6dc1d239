"""The seeds of generated cases. They are the same in each run, except that `make soak` chooses a new first one."""

import os

SEED_VARIABLE = "KFS_FIRST_SEED"
FIRST_SEED = int(os.environ.get(SEED_VARIABLE, "0"))


def list_seeds(count: int) -> range:
    return range(FIRST_SEED, FIRST_SEED + count)
