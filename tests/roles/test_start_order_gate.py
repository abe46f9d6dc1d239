"""The apiserver gates no pods if the cluster has no controller that releases them."""

from pathlib import Path

import pytest

from k8sfromscratch.roles.control_plane import control_plane
from tests.support.deploys.run import build_hosts, cluster_data, run_role


@pytest.mark.parametrize(
    ("replaced", "is_disabled"),
    [(["kube-controller-manager"], True), (["kube-controller-manager", "kube-apiserver"], False)],
)
def test_upstreams_controller_manager_disables_the_gate(tmp_path: Path, replaced: list[str], is_disabled: bool) -> None:
    (program := tmp_path / "program").touch(0o755)
    settings = {"control_plane": "separate", "programs": dict.fromkeys(replaced, str(program))}
    (master,) = build_hosts(cluster_data(tmp_path) | settings, workers=0)
    run_role(control_plane, master)
    assert (b"--disable-admission-plugins=StartOrderGate" in b"".join(master.contents.values())) == is_disabled
