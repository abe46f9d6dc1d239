"""The roles on machines that have a runtime, a network manager or a firewall of their own, or CAs at another path."""

import tomllib
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.machine_tool.layout import SYSTEM
from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.cluster.runtimes import place_containerd
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts
from k8sfromscratch.provisioning.model.decisions.containerd_places import BESIDE, USUAL
from tests.support.deploys.run import build_hosts, cluster_data, run_cluster
from tests.support.deploys.simulated_host import SimulatedHost
from tests.support.fake_machines.system import SYSTEMD

DOCKER = {
    "containerd": "/usr/bin/containerd",
    "dockerd": "/usr/bin/dockerd",
    "active_units": frozenset({"containerd.service", "docker.service"}),
}
OWNERS_PLACES = ("/etc/containerd", "/etc/docker", f"{SYSTEMD}containerd", f"{SYSTEMD}docker")


def deploy(folder: Path, facts: dict[str, Any], **settings: Any) -> SimulatedHost:
    (master,) = build_hosts(cluster_data(folder, **settings), workers=0)
    master.facts = facts
    run_cluster([master])
    return master


@pytest.mark.parametrize(
    ("facts", "runtime", "place"),
    [
        ({}, "containerd", USUAL),
        ({"containerd": "/usr/bin/containerd"}, "containerd", BESIDE),
        ({"active_units": {USUAL.unit}}, "containerd", BESIDE),
        ({"own_units": {BESIDE.unit}}, "containerd", BESIDE),
        (DOCKER | {"own_units": {USUAL.unit}}, "containerd", USUAL),
        (DOCKER, "docker", None),
        (DOCKER | {"active_units": frozenset(), "is_docker_configured": True}, "docker", None),
        (DOCKER | {"active_units": frozenset()}, "docker", USUAL),
        (DOCKER | {"own_units": {USUAL.unit, "docker.service"}, "is_docker_configured": True}, "docker", USUAL),
    ],
)
def test_a_runtime_stays_at_its_place_and_takes_no_used_one(facts: Any, runtime: str, place: object) -> None:
    assert place_containerd(MachineFacts(**facts), runtime) == place


@pytest.mark.parametrize("program", ["bundled", "machine"])
def test_our_containerd_runs_beside_that_of_docker(tmp_path: Path, program: str) -> None:
    master = deploy(tmp_path, DOCKER, containerd_program=program, registry=True)
    assert [path for path in master.files if path.startswith(OWNERS_PLACES) and "registry" not in path] == []
    assert master.running[BESIDE.unit].unit.command[0].startswith("/usr/bin") == (program == "machine")
    assert tomllib.loads(master.files[BESIDE.config])["grpc"]["address"] == BESIDE.socket
    assert all(BESIDE.socket in master.units[f"{name}.service"] for name in ("kubelet", "flanneld"))


def test_a_docker_that_is_in_use_keeps_its_configuration(tmp_path: Path) -> None:
    master = deploy(tmp_path, DOCKER, runtime="docker")
    assert [path for path in master.files if path.startswith(OWNERS_PLACES)] == []
    assert "cri-dockerd.service" in master.running and BESIDE.unit not in master.running


def test_each_network_manager_is_reloaded_once(tmp_path: Path) -> None:
    master = deploy(tmp_path, {"active_units": frozenset(system.RELOADS)})
    assert all(any(reload in command for command in master.ran) for reload in system.RELOADS.values())
    assert master.files[system.FIREWALLD_IPSETS[0]].count("<entry>") == 2, "the pods and the machine"
    assert not run_cluster([master]).has_changed


@pytest.mark.parametrize(("own", "used"), [("/etc/pki/a.crt", "/etc/pki/a.crt"), ("", f"{SYSTEM}/ca-certificates.crt")])
def test_services_find_the_authorities_without_debians_directory(tmp_path: Path, own: str, used: str) -> None:
    master = deploy(tmp_path, {"has_ca_directory": False, "ca_file": own})
    for name in ("containerd", "kube-apiserver", "kubelet"):
        assert master.units[f"{name}.service"].count("SSL_CERT_FILE") == 1
        assert f"\nEnvironment=SSL_CERT_FILE={used}\n" in master.units[f"{name}.service"]
