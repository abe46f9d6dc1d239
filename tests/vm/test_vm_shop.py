"""The nightly tests of `examples/shop` pass on two machines of libvirt, from the installed wheel."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.programs import libvirtd
from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.fixtures import clusters as clusters
from tests.support.provisioner.clusters.shop import run_nightly_tests

pytestmark = [pytest.mark.vm, pytest.mark.timeout(3900)]
SMALL = {"workers": 1, "masters_run_pods": True, "cpus": 1, "control_plane": "compact"}
"""Each emulated machine needs a core of this host. The master runs the shop while the worker has no power."""


def test_the_shop_survives_a_power_cut(clusters: Clusters, needs: Callable[..., None], tmp_path: Path) -> None:
    needs("libvirtd", "virsh", "age", "openssl", "kubectl", root=True)
    clusters.cleanup.enter_context(libvirtd.running(tmp_path))
    run_nightly_tests(clusters, tmp_path, "provisioner,libvirt", 3600, provider="libvirt", **SMALL)
