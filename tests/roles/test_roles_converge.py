"""Runs every role on an empty machine, and again on the result. The second run must have no effect.

Other tests check that changes restart only the affected services, and that the next run completes an interrupted one.
"""

import base64
from dataclasses import replace
from fnmatch import fnmatch
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

import pytest
import yaml
from cryptography import x509

from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.roles import addons, base, checks, control_plane, etcd, node, pki, registry, runtime
from k8sfromscratch.roles.lib import services, switch_program
from k8sfromscratch.roles.runtime.docker import docker_config
from tests.roles.machine import Machine, cluster_data, run_role

WHEEL = "wheel-1"
SCHEDULER = "{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration}"
AUTHENTICATION = "{apiVersion: apiserver.config.k8s.io/v1, kind: AuthenticationConfiguration}"


@pytest.fixture(scope="session")
def pki_directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Certificates for all tests, because creating keys takes most of the time."""
    return tmp_path_factory.mktemp("pki")


@pytest.fixture
def data(tmp_path: Path, pki_directory: Path) -> dict[str, Any]:
    return cluster_data(pki_directory, tmp_path / "admin.kubeconfig")


@pytest.fixture
def master(data: dict[str, Any]) -> Machine:
    return Machine("master-1", "192.0.2.11", ["masters"], data)


@pytest.fixture
def worker(data: dict[str, Any]) -> Machine:
    return Machine("worker-1", "192.0.2.101", ["workers"], data)


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    (tmp_path / "dependencies-d1.tar.gz").write_bytes(b"all")
    (tmp_path / "project-p1.tar.gz").write_bytes(b"ours")
    return Environment("3.11", tmp_path / "dependencies-d1.tar.gz", "d1", tmp_path / "project-p1.tar.gz", "p1", True)


def converges(module: ModuleType, role: Any, machine: Machine, *, others: list[Machine], **arguments: Any) -> list[str]:
    first = run_role(module, role, machine, others, **arguments)
    assert first, "a fresh machine needs something"
    assert run_role(module, role, machine, others, **arguments) == []
    return first


def test_base(worker: Machine, master: Machine, environment: Environment) -> None:
    converges(base, base.base, worker, others=[master], wanted=environment)
    assert set(base.PACKAGES) <= worker.packages
    assert worker.sysctls == base.SYSCTLS


def test_base_installs_only_what_changed(worker: Machine, master: Machine, environment: Environment) -> None:
    run_role(base, base.base, worker, [master], wanted=environment)
    ran = run_role(base, base.base, worker, [master], wanted=replace(environment, project_hash="p2"))
    assert "upload /var/tmp/project-p1.tar.gz" in ran
    assert not any("dependencies" in command or "-m venv" in command for command in ran)


def test_base_compiles_bytecode_if_the_control_host_could_not(worker: Machine, environment: Environment) -> None:
    ran = run_role(base, base.base, worker, [], wanted=replace(environment, compiled=False))
    assert [command for command in ran if "compileall" in command] == [
        f"{environment.interpreter} -m compileall -q -j 0 {environment.site}",
        f"{environment.interpreter} -m compileall -q -j 0 {environment.site}/k8sfromscratch",
    ]


def test_pki(worker: Machine, master: Machine) -> None:
    converges(pki, pki.pki, worker, others=[master])
    assert worker.contents["/etc/kubernetes/pki/ca.crt"].startswith(b"-----BEGIN CERTIFICATE-----")
    assert "/etc/kubernetes/pki/ca.key" not in worker.contents, "workers get no key of a CA"
    assert "/etc/kubernetes/keys.json" not in worker.contents
    converges(pki, pki.pki, master, others=[worker])
    assert master.modes["/etc/kubernetes/keys.json"] == ("600", "root", "root")


def test_etcd(master: Machine, worker: Machine) -> None:
    converges(etcd, etcd.etcd, master, others=[worker], wheel=WHEEL)
    assert master.units["etcd.service"].enabled
    assert master.units["etcd.service"].starts == 1
    assert master.modes["/etc/kubernetes/pki/etcd/server.key"] == ("600", "etcd", "etcd")


def test_control_plane(master: Machine, worker: Machine) -> None:
    converges(control_plane, control_plane.control_plane, master, others=[worker], wheel=WHEEL)
    assert {name: unit.starts for name, unit in master.units.items()} == {
        "kube-apiserver.service": 1,
        "kube-controller-manager.service": 1,
        "kube-scheduler.service": 1,
    }
    assert all(mode == "600" for path, (mode, _, _) in master.modes.items() if path.endswith((".key", ".kubeconfig")))


def test_runtime(worker: Machine, master: Machine, tmp_path: Path) -> None:
    image = Image("busybox", "docker.io/library/busybox:latest", tmp_path / "busybox.tar", "sha256:1")
    image.archive.write_bytes(b"image")
    worker.data["archives"]["busybox.tar"] = (image.reference, image.digest)
    converges(runtime, runtime.runtime, worker, others=[master], images=[image], wheel=WHEEL)
    assert worker.images == {image.reference: image.digest}


def test_runtime_loads_a_changed_image_of_the_same_name(worker: Machine, master: Machine, tmp_path: Path) -> None:
    image = Image("busybox", "docker.io/library/busybox:latest", tmp_path / "busybox.tar", "sha256:2")
    image.archive.write_bytes(b"image")
    worker.data["archives"]["busybox.tar"] = (image.reference, image.digest)
    worker.images = {image.reference: "sha256:1"}
    run_role(runtime, runtime.runtime, worker, [master], images=[image], wheel=WHEEL)
    assert worker.images == {image.reference: "sha256:2"}


def test_node(worker: Machine, master: Machine) -> None:
    converges(node, node.node, worker, others=[master], wheel=WHEEL)
    assert {name: unit.starts for name, unit in worker.units.items()} == {
        "kubelet.service": 1,
        "kube-proxy.service": 1,
        "flanneld.service": 1,
    }


def groups_of(kubeconfig: str) -> list[str]:
    """Returns the groups in the client certificate of a kubeconfig."""
    (user,) = yaml.safe_load(kubeconfig)["users"]
    subject = x509.load_pem_x509_certificate(base64.b64decode(user["user"]["client-certificate-data"])).subject
    return [str(name.value) for name in subject.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME)]


def test_addons(master: Machine, worker: Machine) -> None:
    ran = converges(addons, addons.addons, master, others=[worker], image="docker.io/k8sfromscratch/addons:1")
    administrator = Path(master.data["admin_kubeconfig"])
    assert administrator.stat().st_mode & 0o777 == 0o600
    assert "https://192.0.2.11:6443" in administrator.read_text()
    assert ran[-1] == "call write_on_control_host", "the administrator's rights must exist before the kubeconfig"
    for text in (administrator.read_text(), master.contents["/etc/kubernetes/admin.conf"].decode()):
        assert groups_of(text) == ["kubeadm:cluster-admins"]
    assert groups_of(master.contents["/etc/kubernetes/super-admin.conf"].decode()) == ["system:masters"]
    assert b'name: "master-1"' in master.contents["/etc/kubernetes/manifests.d/masters.yaml"], (
        "a node may not label itself control-plane"
    )
    assert b"image: docker.io/k8sfromscratch/addons:1" in master.contents["/etc/kubernetes/manifests.d/dns.yaml"]


def test_each_file_of_the_roles_goes_back_in_a_rollback_or_has_a_reason_to_stay(
    master: Machine, data: dict[str, Any], tmp_path: Path
) -> None:
    """`switch_program` runs on the machines, and cannot import the names of the roles' files."""
    keys = ("etc/kubernetes/pki/*", "*.kubeconfig", "*admin.conf", "*/keys.json", "*/encryption.yaml")
    programs, units = "usr/local/lib/k8sfromscratch/*", f"{switch_program.UNITS}/*.service"
    staying = (*keys, programs, units)
    (tmp_path / "scheduler.yaml").write_text(SCHEDULER)
    (tmp_path / "authentication.yaml").write_text(AUTHENTICATION)
    data |= {"http_proxy": "http://192.0.2.9:3128", "registry": True}
    data |= {f"{name}_config": str(tmp_path / f"{name}.yaml") for name in ("scheduler", "authentication")}
    for module in (pki, etcd, control_plane, addons, registry, node):
        run_role(module, getattr(module, module.__name__.rpartition(".")[2]), master, wheel=WHEEL)
    run_role(runtime, runtime.runtime, master, images=[])
    written = [path[1:] for path in (*master.contents, docker_config().path) if path.startswith(("/etc", "/usr"))]
    # The name of a directory of registries is a hash of its content, so the earlier one remains.
    known = (*switch_program.SETTINGS, *staying, "etc/containerd/registries-*")
    assert [path for path in written if not any(fnmatch(path, pattern) for pattern in known)] == []
    assert [pattern for pattern in switch_program.SETTINGS if not any(fnmatch(path, pattern) for path in written)] == []


def test_checks(worker: Machine, master: Machine) -> None:
    worker.healthy = False
    first = converges(checks, checks.checks, worker, others=[master])
    assert any("kubelet.service node worker-1" in command for command in first)


def test_a_changed_flag_restarts_only_its_service(worker: Machine, master: Machine) -> None:
    run_role(node, node.node, worker, [master], wheel=WHEEL)
    worker.data["cluster_domain"] = "other.local"
    ran = run_role(node, node.node, worker, [master], wheel=WHEEL)
    assert [command for command in ran if "restart" in command] == ["systemctl restart kubelet.service"]


def test_a_changed_wheel_restarts_every_component(worker: Machine, master: Machine) -> None:
    run_role(node, node.node, worker, [master], wheel=WHEEL)
    ran = run_role(node, node.node, worker, [master], wheel="wheel-2")
    assert [command for command in ran if "restart" in command] == [
        "systemctl restart kubelet.service kube-proxy.service flanneld.service"
    ]


def test_the_next_run_completes_an_interrupted_one(worker: Machine, master: Machine) -> None:
    """The next run restarts a service whose unit was written but not restarted, because it compares the inputs of the
    running process.
    """
    run_role(node, node.node, worker, [master], wheel=WHEEL)
    worker.data["cluster_domain"] = "other.local"
    started_from = {name: unit.inputs for name, unit in worker.units.items()}
    run_role(node, node.node, worker, [master], wheel=WHEEL)
    worker.units["kubelet.service"].inputs = started_from["kubelet.service"]
    assert run_role(node, node.node, worker, [master], wheel=WHEEL)[-1] == "systemctl restart kubelet.service"


def test_a_stopped_service_is_started(worker: Machine, master: Machine) -> None:
    run_role(node, node.node, worker, [master], wheel=WHEEL)
    worker.units["kube-proxy.service"].inputs = ""
    assert run_role(node, node.node, worker, [master], wheel=WHEEL) == ["systemctl restart kube-proxy.service"]


def test_a_wrong_mode_or_owner_is_corrected(master: Machine, worker: Machine) -> None:
    run_role(etcd, etcd.etcd, master, [worker], wheel=WHEEL)
    key = "/etc/kubernetes/pki/etcd/server.key"
    master.modes[key] = ("644", "root", "root")
    run_role(etcd, etcd.etcd, master, [worker], wheel=WHEEL)
    assert master.modes[key] == ("600", "etcd", "etcd")


def test_slow_machines_get_more_time_and_fewer_checks(master: Machine, data: dict[str, Any]) -> None:
    def said(patience: int | None) -> str:
        machine = Machine("master-1", "192.0.2.11", ["masters"], {**data, "patience": patience}, healthy=False)
        module: Any = SimpleNamespace(
            healthy=services.healthy,
            role=SimpleNamespace(_inner=lambda: module.healthy(units={"etcd.service": "run true"}, timeout_s=60)),
        )
        return run_role(module, module.role, machine)[0]

    assert " --within=60 --every=0.1 etcd.service " in said(None)
    assert " --patience=5 --within=300 --every=0.5 etcd.service " in said(5)
