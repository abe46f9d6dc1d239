"""No pod of a StatefulSet runs twice, and the cluster recovers, for many sequences of faults."""

from pathlib import Path

import pytest

from tests.support.effort import choose
from tests.support.provisioner.watch.faults import run_faults
from tests.support.seeds import list_seeds


@pytest.mark.parametrize("seed", list_seeds(choose(20, search=200)))
def test_the_cluster_survives(tmp_path: Path, seed: int) -> None:
    run_faults(tmp_path, seed)
