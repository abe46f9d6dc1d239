"""We order Debian's versions as dpkg does."""

import itertools
import subprocess
from collections.abc import Callable

from tests.support.provisioner.artifacts.debian import ASCENDING


def test_dpkg_has_the_same_order(needs: Callable[..., None]) -> None:
    needs("dpkg")
    for earlier, later in itertools.pairwise(ASCENDING):
        subprocess.run(["dpkg", "--compare-versions", earlier, "lt", later], check=True)
