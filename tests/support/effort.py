"""Chooses how many cases a test generates: few in `make test`, and many in a search with KFS_FUZZ=all."""

import os
from typing import TypeVar

T = TypeVar("T")

IS_SEARCH = os.environ.get("KFS_FUZZ") == "all"


def choose(usual: T, *, search: T) -> T:
    """Returns `search` with KFS_FUZZ=all, and otherwise `usual`: `@settings(max_examples=choose(30, search=300))`."""
    return search if IS_SEARCH else usual
