"""The startup probes of the add-ons follow `timeout_factor`, and their priority class protects them from the OOM killer."""

import re
from pathlib import Path

import pytest

from k8sfromscratch.roles.addons import addons
from tests.support.deploys.run import build_hosts, cluster_data, run_role


@pytest.mark.parametrize(("timeout_factor", "period_s"), [(0.5, "1"), (1, "1"), (6, "6")])
def test_slow_machines_probe_less_often(tmp_path: Path, timeout_factor: float, period_s: bytes) -> None:
    (master,) = build_hosts(cluster_data(tmp_path) | {"timeout_factor": timeout_factor}, workers=0)
    run_role(addons, master)
    assert re.findall(r"startupProbe:\n.*\n *periodSeconds: (.*)", "".join(master.files.values())) == [period_s] * 3


def test_the_add_ons_have_the_class_with_the_lowest_oom_score(tmp_path: Path) -> None:
    (master,) = build_hosts(cluster_data(tmp_path), workers=0)
    run_role(addons, master)
    assert set(re.findall(r"priorityClassName: (.*)", "".join(master.files.values()))) == {"system-node-critical"}
