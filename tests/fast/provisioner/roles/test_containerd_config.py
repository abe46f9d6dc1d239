"""The configuration that the role `runtime` writes for containerd."""

import tomllib
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.model.sections.containerd import CRI
from k8sfromscratch.roles.runtime import runtime
from tests.support.deploys.run import build_hosts, cluster_data, run_role


@pytest.mark.parametrize(
    ("facts", "settings", "program"),
    [
        ({}, {}, "/opt/k8sfromscratch.layers/runtime-1/bin/crun"),
        ({}, {"containerd_program": "machine"}, None),
        ({"has_split_controllers": True}, {}, None),
        ({}, {"cgroup_driver": "systemd"}, None),
        ({}, {"containerd_config": f'plugins."{CRI}".containerd.runtimes.runc.options.BinaryName = "runc"'}, "runc"),
    ],
)
def test_crun_is_used_where_it_works(tmp_path: Path, facts: Any, settings: Any, program: str | None) -> None:
    (master,) = build_hosts(cluster_data(tmp_path) | settings, workers=0)
    master.facts = facts
    run_role(runtime, master)
    plugin = tomllib.loads(master.files["/etc/containerd/config.toml"])["plugins"][CRI]
    assert plugin["containerd"]["runtimes"]["runc"]["options"].get("BinaryName") == program


@pytest.mark.parametrize("setting", ["registries", "registry"])
def test_containerd_2_reads_all_directories_of_registries(tmp_path: Path, setting: str) -> None:
    """Its transfer service would read the list as the name of one directory."""
    mirror = tmp_path / "registries" / "docker.io"
    mirror.mkdir(parents=True)
    (mirror / "hosts.toml").write_text('[host."https://mirror.example.com"]')
    values = {"registries": str(mirror.parent), "registry": True}
    (master,) = build_hosts(cluster_data(tmp_path, **{setting: values[setting]}), workers=0)
    run_role(runtime, master)
    plugins = tomllib.loads(master.files["/etc/containerd/config.toml"])["plugins"]
    assert plugins[CRI]["registry"]["config_path"].endswith(":/etc/containerd/certs.d")
    assert plugins["io.containerd.cri.v1.images"] == {"use_local_image_pull": True}


@pytest.mark.parametrize("text", ["[", "version = 3", "plugins = 1", '[plugins."io.containerd.cri.v1.runtime"]'])
def test_settings_that_would_have_no_effect_are_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="containerd_config"):
        load_settings({"containerd_config": text})
