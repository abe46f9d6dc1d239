"""Start order and configuration history need both our apiserver and our controller manager."""

from pathlib import Path

import pytest

from k8sfromscratch.roles.control_plane import control_plane
from k8sfromscratch.roles.control_plane.flags import describe_manager
from tests.support.deploys.run import build_hosts, cluster_data, describe_machines, run_role


@pytest.mark.parametrize(
    ("replaced", "is_disabled"),
    [(["kube-controller-manager"], True), (["kube-controller-manager", "kube-apiserver"], False)],
)
def test_upstreams_controller_manager_disables_the_gate(tmp_path: Path, replaced: list[str], is_disabled: bool) -> None:
    (program := tmp_path / "program").touch(0o755)
    settings = {"control_plane": "separate", "programs": dict.fromkeys(replaced, str(program))}
    (master,) = build_hosts(cluster_data(tmp_path) | settings, workers=0)
    run_role(control_plane, master)
    assert ("--disable-admission-plugins=StartOrderGate" in "".join(master.files.values())) == is_disabled


@pytest.mark.parametrize(
    ("replaced", "disabled"),
    [
        ([], []),
        (["kube-apiserver"], ["-start-order-controller", "-config-history-controller"]),
        (["kube-apiserver", "kube-controller-manager"], []),  # upstream's program rejects unknown names
    ],
)
def test_controllers_do_not_run_without_their_admission_checks(
    tmp_path: Path, replaced: list[str], disabled: list[str]
) -> None:
    (program := tmp_path / "program").touch(0o755)
    settings = {"control_plane": "separate", "programs": dict.fromkeys(replaced, str(program))}
    (master,) = describe_machines(build_hosts(cluster_data(tmp_path) | settings, workers=0))
    assert describe_manager(master, "root")[0].controllers == ["*", *disabled]
