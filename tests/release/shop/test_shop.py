"""The nightly tests of `examples/shop` pass on nspawn machines, from the installed wheel."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.fixtures import clusters as clusters
from tests.support.provisioner.clusters.shop import run_nightly_tests


@pytest.mark.timeout(1800)
def test_the_shop_survives_a_power_cut(clusters: Clusters, needs: Callable[..., None], tmp_path: Path) -> None:
    needs("age", "openssl", "kubectl")
    run_nightly_tests(clusters, tmp_path, "provisioner", 1500, provider="nspawn")
