"""Runs every role on an empty machine, and again on the result. The second run must have no effect.

Other tests check that changes restart only the affected services, and that the next run completes an interrupted one.
"""

import base64
import json
import tomllib
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509
from pyinfra.api.exceptions import PyinfraError

from k8sfromscratch.machine_tool import releases
from k8sfromscratch.provisioning import system
from k8sfromscratch.roles import addons, base, control_plane, etcd, node, pki, runtime
from tests.fast.provisioner.roles.configurations import CONFIGURATIONS, Deploy
from tests.support.deploys.run import cluster_data, run_cluster, run_role
from tests.support.deploys.simulated_host import SimulatedHost
from tests.support.fake_machines.artifacts import build_artifacts


@pytest.fixture
def data(tmp_path: Path) -> dict[str, Any]:
    return cluster_data(tmp_path)


@pytest.fixture
def master(data: dict[str, Any]) -> SimulatedHost:
    return SimulatedHost("master-1", "192.0.2.11", ["masters"], data)


@pytest.fixture
def worker(data: dict[str, Any]) -> SimulatedHost:
    return SimulatedHost("worker-1", "192.0.2.101", ["workers"], data)


def converges(role: Any, machine: SimulatedHost, *, others: list[SimulatedHost]) -> list[str]:
    first = run_role(role, machine, others)
    assert first, "a fresh machine needs something"
    assert run_role(role, machine, others) == []
    return first


@pytest.mark.parametrize("name", CONFIGURATIONS)
def test_the_second_deployment_of_a_cluster_changes_nothing(name: str, deploy: Deploy) -> None:
    _, hosts = deploy(name)
    assert not run_cluster(hosts).has_changed
    assert [command for host in hosts for command in host.ran] == []


def test_base(worker: SimulatedHost, master: SimulatedHost) -> None:
    converges(base.base, worker, others=[master])
    assert (worker.sysctls, worker.modules, worker.users) == (system.SYSCTLS, {*system.MODULES}, {*system.USERS})


def test_pki(worker: SimulatedHost, master: SimulatedHost) -> None:
    converges(pki.pki, worker, others=[master])
    assert worker.files["/etc/kubernetes/pki/ca.crt"].startswith("-----BEGIN CERTIFICATE-----")
    assert "/etc/kubernetes/pki/ca.key" not in worker.files, "workers get no key of a CA"
    assert "/etc/kubernetes/keys.json" not in worker.files
    converges(pki.pki, master, others=[worker])
    assert master.modes["/etc/kubernetes/keys.json"] == ("600", "root", "root")


def test_etcd(master: SimulatedHost, worker: SimulatedHost) -> None:
    converges(etcd.etcd, master, others=[worker])
    assert master.enabled == master.running.keys() == {"etcd.service"}
    assert master.modes["/etc/kubernetes/pki/etcd/server.key"] == ("600", "etcd", "etcd")


def test_control_plane(master: SimulatedHost, worker: SimulatedHost) -> None:
    converges(control_plane.control_plane, master, others=[worker])
    assert master.running.keys() == {
        "kube-apiserver.service",
        "kube-controller-manager.service",
        "kube-scheduler.service",
    }
    assert all(mode == "600" for path, (mode, _, _) in master.modes.items() if path.endswith((".key", ".kubeconfig")))


def test_runtime(worker: SimulatedHost, master: SimulatedHost) -> None:
    converges(runtime.runtime, worker, others=[master])
    assert worker.images == {
        "localhost/kfs-addons:1": "1",
        "localhost/kfs-prometheus:1": "2",
        "localhost/kfs-alertmanager:1": "4",
        "localhost/kfs-pause:1": "3",
    }
    run_role(runtime.runtime, worker, [master], artifacts=build_artifacts(image="3"))
    assert worker.images["localhost/kfs-addons:1"] == "3", "an image can change under the same name"


def test_node(worker: SimulatedHost, master: SimulatedHost) -> None:
    converges(node.node, worker, others=[master])
    assert worker.running.keys() == {"kubelet.service", "kube-proxy.service", "flanneld.service"}


def groups_of(kubeconfig: str) -> list[str]:
    """Returns the groups in the client certificate of a kubeconfig."""
    (user,) = yaml.safe_load(kubeconfig)["users"]
    subject = x509.load_pem_x509_certificate(base64.b64decode(user["user"]["client-certificate-data"])).subject
    return [str(name.value) for name in subject.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME)]


def test_addons(master: SimulatedHost, worker: SimulatedHost) -> None:
    converges(addons.addons, master, others=[worker])
    administrator = Path(master.data["admin_kubeconfig"])
    assert administrator.stat().st_mode & 0o777 == 0o600
    assert "https://192.0.2.11:6443" in administrator.read_text()
    for text in (administrator.read_text(), master.files["/etc/kubernetes/admin.conf"]):
        assert groups_of(text) == ["kubeadm:cluster-admins"]
    assert groups_of(master.files["/etc/kubernetes/super-admin.conf"]) == ["system:masters"]
    assert 'name: "master-1"' in master.files["/etc/kubernetes/manifests.d/masters.yaml"], (
        "a node may not label itself control-plane"
    )
    assert "image: localhost/kfs-addons:1" in master.files["/etc/kubernetes/manifests.d/dns.yaml"]


def test_the_kubeconfig_is_not_written_before_the_administrator_has_rights(master: SimulatedHost) -> None:
    master.failing = "the objects"
    with pytest.raises(PyinfraError):
        run_role(addons.addons, master)
    assert not Path(master.data["admin_kubeconfig"]).exists()


def test_each_file_of_the_roles_goes_back_in_a_rollback_or_has_a_reason_to_stay(deploy: Deploy) -> None:
    """`machine_tool.releases` runs on the machines, and cannot import the names of the roles' files."""
    keys = (
        "etc/kubernetes/pki/*",
        "*.kubeconfig",
        "*admin.conf",
        "*/keys.json",
        "*/backup-agent.key",
        "*/encryption.yaml",
    )
    staying = (*keys, f"{releases.UNITS}/*", "etc/*.d/*k8sfromscratch*", "etc/kubernetes/backup/*", "*/external-etcd/*")
    staying += tuple(path[1:] for path in system.NETWORK_MANAGER_FILES)
    masters = [
        deploy(name)[1][0] for name in ("three_masters", "docker", "external_etcd", "upstream_programs", "foreign")
    ]
    written = [path[1:] for master in masters for path in master.files if path.startswith(("/etc", "/usr"))]
    # The name of a directory of registries or of a program is a hash of its content, so the earlier one remains.
    known = (*releases.SETTINGS, *staying, "etc/containerd/registries-*", "etc/docker/certs.d/*", "usr/*/programs/*")
    assert [path for path in written if not any(fnmatch(path, pattern) for pattern in known)] == []
    assert [pattern for pattern in releases.SETTINGS if not any(fnmatch(path, pattern) for path in written)] == []


def test_containers_get_a_specification_that_the_runtimes_of_old_pods_accept(worker, master) -> None:
    run_role(runtime.runtime, worker, [master])
    plugin = tomllib.loads(worker.files["/etc/containerd/config.toml"])["plugins"]["io.containerd.grpc.v1.cri"]
    specification = json.loads(worker.files[plugin["containerd"]["runtimes"]["runc"]["base_runtime_spec"]])
    assert specification["ociVersion"].startswith("1.0.") and "rlimits" not in specification["process"]
