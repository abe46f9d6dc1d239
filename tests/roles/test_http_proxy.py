"""The files and units with which apt, containerd and Docker use a proxy."""

from pathlib import Path

import pytest

from k8sfromscratch.roles import runtime
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.http_proxy import ENVIRONMENT_FILE
from k8sfromscratch.roles.runtime.docker import docker_config, docker_units
from tests.roles.machine import Machine, cluster_data, run_role

PROXY = "http://user:secret@proxy.example.org:3128"


def test_only_a_private_file_contains_the_proxy_and_it_leaves_with_the_setting(tmp_path: Path) -> None:
    data = cluster_data(tmp_path / "pki", tmp_path / "kubeconfig") | {"http_proxy": PROXY, "no_proxy": ".example.org"}
    master = Machine("master-1", "192.0.2.11", ["masters"], data)
    run_role(runtime, runtime.runtime, master, images=[])
    variables = dict(line.split("=", 1) for line in master.contents[ENVIRONMENT_FILE].decode().splitlines())
    assert variables["HTTP_PROXY"] == variables["HTTPS_PROXY"] == f"'{PROXY}'"
    direct = {".example.org", "192.0.2.11", "master-1", "10.96.0.0/16", "10.244.0.0/16", ".cluster.local"}
    assert direct <= set(variables["NO_PROXY"].strip("'").split(","))
    assert [path for path, content in master.contents.items() if b"secret" in content] == [ENVIRONMENT_FILE]
    assert master.modes[ENVIRONMENT_FILE][0] == "600"

    del data["http_proxy"]
    run_role(runtime, runtime.runtime, master, images=[])
    assert ENVIRONMENT_FILE not in master.contents


@pytest.mark.usefixtures("in_a_role")
def test_dockerd_reads_the_file_and_restarts_if_it_changes() -> None:
    first, second = (
        docker_units(docker_config(), "pause", "/usr/lib/cni", [File(ENVIRONMENT_FILE, text)])["docker.service"]
        for text in ("a", "b")
    )
    assert f"\nEnvironmentFile=-{ENVIRONMENT_FILE}\n" in first and first != second
