"""The files and units with which containerd and Docker use a proxy."""

from pathlib import Path

from k8sfromscratch.provisioning.cluster.http_proxy import ENVIRONMENT_FILE
from k8sfromscratch.roles import runtime
from tests.support.deploys.run import build_hosts, cluster_data, run_role
from tests.support.deploys.simulated_host import SimulatedHost
from tests.support.fake_machines.system import SYSTEMD

PROXY = "http://user:secret@proxy.example.org:3128"


def test_only_a_private_file_contains_the_proxy_and_it_leaves_with_the_setting(tmp_path: Path) -> None:
    data = cluster_data(tmp_path) | {"http_proxy": PROXY, "no_proxy": ".example.org"}
    master = SimulatedHost("master-1", "192.0.2.11", ["masters"], data)
    run_role(runtime.runtime, master)
    variables = dict(line.split("=", 1) for line in master.files[ENVIRONMENT_FILE].splitlines())
    assert variables["HTTP_PROXY"] == variables["HTTPS_PROXY"] == f"'{PROXY}'"
    direct = {".example.org", "192.0.2.11", "master-1", "10.96.0.0/16", "10.244.0.0/16", ".cluster.local"}
    assert direct <= set(variables["NO_PROXY"].strip("'").split(","))
    assert [path for path, content in master.files.items() if "secret" in content] == [ENVIRONMENT_FILE]
    assert master.modes[ENVIRONMENT_FILE][0] == "600"

    del data["http_proxy"]
    run_role(runtime.runtime, master)
    assert ENVIRONMENT_FILE not in master.files


def test_dockerd_reads_the_file_and_restarts_if_it_changes(tmp_path: Path) -> None:
    (master,) = build_hosts(cluster_data(tmp_path, runtime="docker", http_proxy=PROXY), workers=0)
    run_role(runtime.runtime, master)
    assert f"\nEnvironmentFile=-{ENVIRONMENT_FILE}\n" in master.files[f"{SYSTEMD}docker.service"]
    master.data["http_proxy"] = "http://other.example.org:3128"
    assert "rollout: restart docker.service" in run_role(runtime.runtime, master)
