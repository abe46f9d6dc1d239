"""Checks containerd's configuration with containerd itself."""

import subprocess
import tomllib
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.model.sections.containerd import CRI, RUNC
from k8sfromscratch.roles.runtime import runtime
from tests.support.deploys.run import build_hosts, cluster_data, run_role


@pytest.mark.parametrize(("timeout_factor", "load", "state"), [(1, "5s", "2s"), (1.5, "7.5s", "3s"), (6, "30s", "12s")])
def test_on_a_slow_machine_shims_have_more_time_to_respond(
    needs: Callable[..., None], tmp_path: Path, timeout_factor: float, load: str, state: str
) -> None:
    needs("containerd")
    file = tmp_path / "config.toml"
    (master,) = build_hosts(cluster_data(tmp_path) | {"timeout_factor": timeout_factor}, workers=0)
    run_role(runtime, master)
    file.write_text(master.files["/etc/containerd/config.toml"])
    read = subprocess.run(
        ["containerd", "--config", file, "config", "dump"], capture_output=True, text=True, check=True
    ).stdout
    assert f'"io.containerd.timeout.shim.load" = "{load}"' in read
    assert f'"io.containerd.timeout.task.state" = "{state}"' in read
    assert "enable_unprivileged_ports = true" in read
    assert 'sandbox_image = "registry.k8s.io/pause:3.10"' in read


def test_the_users_runtime_keeps_our_settings(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("containerd")
    second = f'[plugins."{CRI}".containerd.runtimes.second]\n'
    own = {"master-1": {"containerd_config": second + 'options.BinaryName = "crun"'}}
    settings = {"containerd_config": second + f'runtime_type = "{RUNC}"', "nodes": own, "cgroup_driver": "systemd"}
    (master,) = build_hosts(cluster_data(tmp_path) | settings, workers=0)
    run_role(runtime, master)
    (tmp_path / "config.toml").write_text(master.files["/etc/containerd/config.toml"])
    dump = subprocess.check_output(["containerd", "--config", tmp_path / "config.toml", "config", "dump"], text=True)
    plugin = tomllib.loads(dump)["plugins"][CRI]
    assert plugin["containerd"]["runtimes"]["second"]["options"] == {"BinaryName": "crun", "SystemdCgroup": True}
    assert plugin["enable_unprivileged_ports"] and "runc" in plugin["containerd"]["runtimes"]
