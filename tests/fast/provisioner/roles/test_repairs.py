"""Changes one thing of a deployed cluster, and checks exactly what the next deployment does."""

import copy
import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from pyinfra.api.exceptions import PyinfraError

from k8sfromscratch.machine_tool.layout import DROP_INS, LAYERS, NEXT_VENV, PKI, VENV
from k8sfromscratch.provisioning.cluster.health_checks import HAS_CRI
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.system import PROTECTED_MEMORY
from k8sfromscratch.roles.addons import addons, dns_pods
from k8sfromscratch.roles.api_address import api_address
from k8sfromscratch.roles.backup import backup
from k8sfromscratch.roles.base import base
from k8sfromscratch.roles.checks import checks, node_ready
from k8sfromscratch.roles.control_plane import control_plane
from k8sfromscratch.roles.etcd import etcd
from k8sfromscratch.roles.log_collector import log_collector
from k8sfromscratch.roles.node import node
from k8sfromscratch.roles.pki import pki
from k8sfromscratch.roles.registry import registry
from k8sfromscratch.roles.renewal import renewal
from k8sfromscratch.roles.runtime import runtime
from tests.fast.provisioner.roles.configurations import FILES, RECIPIENT
from tests.support.checks.error_codes import naming
from tests.support.deploys.run import build_hosts, cluster_data, run_cluster, run_role
from tests.support.deploys.simulated_host import SimulatedHost
from tests.support.fake_machines.artifacts import build_artifacts
from tests.support.fake_machines.system import SYSTEMD

Role = Callable[[], None]
Change = Callable[[SimulatedHost], object]
RELOAD, ENABLE = "systemctl daemon-reload", "systemctl --quiet --root=/ enable"
INOTIFY = "fs.inotify.max_user_instances"
LOGS = "http://192.0.2.1:3100/loki/api/v1/push"


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> SimulatedHost:
    hosts = build_hosts(cluster_data(tmp_path_factory.mktemp("cluster")), workers=0)
    run_cluster(hosts)
    return hosts[0]


@pytest.fixture
def master(deployed: SimulatedHost) -> SimulatedHost:
    return copy.deepcopy(deployed)


@pytest.fixture
def fresh(tmp_path: Path) -> SimulatedHost:
    return build_hosts(cluster_data(tmp_path))[0]


def stop(name: str) -> Change:
    return lambda host: host.stop(name)


def add_drop_in(name: str) -> Change:
    return lambda host: host.drop_ins.update({name: (("/a.conf", False),)})


def run_with(name: str, old: str, new: str) -> Change:
    """The process has started with another unit than that on the disk."""

    def change(host: SimulatedHost) -> None:
        process = host.running[name]
        host.running[name] = replace(process, text=process.text.replace(old, new))

    return change


def edit(path: str) -> Change:
    return lambda host: host.files.update({path: host.files[path] + "# edited\n"})


def setting(**changes: object) -> Change:
    return lambda host: host.data.update(changes)


def chmod(path: str, mode: str, owner: str = "root") -> Change:
    return lambda host: host.modes.update({path: (mode, owner, owner)})


def restarts(*names: str) -> list[str]:
    return [f"rollout: restart {name}.service" for name in names]


REPAIRS: dict[str, tuple[Role, Change, list[str]]] = {
    "stopped": (etcd, stop("etcd.service"), ["systemctl restart etcd.service"]),
    "disabled": (etcd, lambda host: host.enabled.remove("etcd.service"), [f"{ENABLE} etcd.service", RELOAD]),
    "not reloaded": (etcd, lambda host: host.loaded.pop("etcd.service"), [RELOAD]),
    "interrupted before the restart": (etcd, run_with("etcd.service", "KFS_INPUTS=", "KFS_INPUTS=0"), restarts("etcd")),
    "a process with other flags": (etcd, run_with("etcd.service", "--name=", "--name=other-"), restarts("etcd")),
    "drop-in": (etcd, add_drop_in("etcd.service"), restarts("etcd")),
    "harmless drop-in of containerd": (runtime, add_drop_in("containerd.service"), []),
    "edited unit": (etcd, edit(f"{SYSTEMD}etcd.service"), restarts("etcd")),
    "user's flag": (etcd, setting(etcd_flags="--quota-backend-bytes=4000000000"), restarts("etcd")),
    "readable key": (etcd, chmod(f"{PKI}/etcd/server.key", "644", "etcd"), [f"write {PKI}/etcd/server.key"]),
    "wrong owner": (pki, chmod(f"{PKI}/ca.crt", "644", "nobody"), [f"write {PKI}/ca.crt"]),
    "readable unit": (
        control_plane,
        chmod(f"{SYSTEMD}kube-apiserver.service", "644"),
        [f"write {SYSTEMD}kube-apiserver.service", RELOAD],
    ),
    "node ports": (control_plane, setting(node_port_range="31000-31999"), restarts("kube-apiserver")),
    "one of two services stopped": (
        control_plane,
        stop("kube-scheduler.service"),
        ["systemctl restart kube-scheduler.service"],
    ),
    "one process": (
        control_plane,
        setting(control_plane="single"),
        [
            f"write {PKI}/signer-ca.key",
            "write /etc/kubernetes/controller-manager.kubeconfig",
            "write /etc/kubernetes/scheduler.kubeconfig",
            "rollout: remove kube-controller-manager.service",
            "rollout: remove kube-scheduler.service",
            *restarts("kube-apiserver"),
        ],
    ),
    "compact node": (
        node,
        setting(control_plane="compact"),
        [
            f"write {PROTECTED_MEMORY}",
            "rollout: remove kube-proxy.service",
            "rollout: remove flanneld.service",
            *restarts("kubelet"),
        ],
    ),
    "kubelet's flag": (node, setting(kubelet_flags="--max-pods=9"), restarts("kubelet")),
    "dead proxy": (node, stop("kube-proxy.service"), ["systemctl restart kube-proxy.service"]),
    "lost kubeconfig": (
        node,
        lambda host: host.files.pop("/etc/kubernetes/kube-proxy.kubeconfig"),
        ["write /etc/kubernetes/kube-proxy.kubeconfig"],
    ),
    "edited configuration": (runtime, edit("/etc/containerd/config.toml"), ["write /etc/containerd/config.toml"]),
    "started by its package": (
        runtime,
        run_with("containerd.service", "KFS_INPUTS", "OTHER"),
        ["systemctl restart containerd.service"],
    ),
    "stopped timer": (
        renewal,
        stop("renew-certificates.timer"),
        [f"{ENABLE} renew-certificates.timer", RELOAD, "systemctl restart renew-certificates.timer"],
    ),
    "deleted object": (addons, lambda host: host.objects.pop(), ["apply the objects"]),
    "deleted plugin": (runtime, lambda host: host.files.pop("/opt/cni/bin/bridge"), ["write /opt/cni/bin/bridge"]),
    "module not loaded": (base, lambda host: host.modules.remove("vxlan"), ["modprobe -a vxlan"]),
    "no forwarding": (
        base,
        lambda host: host.sysctls.update({"net.ipv4.ip_forward": "0"}),
        ["echo 1 >/proc/sys/net/ipv4/ip_forward"],
    ),
    "a low and a high limit": (
        base,
        lambda host: host.sysctls.update({INOTIFY: "128", "fs.inotify.max_user_watches": "4000000"}),
        [
            "echo /proc/sys/fs/inotify/max_user_instances 128 8192 >>/var/lib/limits-before-k8sfromscratch"
            " && echo 8192 >/proc/sys/fs/inotify/max_user_instances"
        ],
    ),
    "wireguard": (
        base,
        setting(backend="wireguard"),
        ["write /etc/modules-load.d/k8sfromscratch.conf", "modprobe -a wireguard"],
    ),
}


@pytest.mark.parametrize("name", REPAIRS)
def test_a_role_repairs_only_what_differs(name: str, master: SimulatedHost) -> None:
    role, change, commands = REPAIRS[name]
    change(master)
    assert run_role(role, master) == commands


def test_the_drop_in_of_a_stopped_service_is_copied_before_it_is_deleted(master: SimulatedHost) -> None:
    master.stop("etcd.service")
    add_drop_in("etcd.service")(master)
    assert f"cp --parents /a.conf {DROP_INS} && rm /a.conf" in run_role(etcd, master)[0]


def test_a_damaged_layer_is_installed_again_without_a_restart(master: SimulatedHost) -> None:
    del master.files[f"{LAYERS}/runtime-1/stamp"]
    commands = run_role(base, master)
    assert (commands[1], commands[-1]) == (
        "upload /opt/k8sfromscratch.upload-layer-runtime-1.tar.gz",
        f"touch {LAYERS}/runtime-1/stamp",
    )


def test_code_has_no_stamp_while_it_is_incomplete(fresh: SimulatedHost) -> None:
    run_role(base, fresh)
    _, deletion, unpacking, sync, stamp = run_role(base, fresh, artifacts=build_artifacts("p2"))
    assert deletion.startswith(f"rm -rf {VENV}/project.stamp ") and unpacking.startswith("tar ")
    assert sync.startswith(f"sync --file-system {VENV}/") and stamp == f"echo p2 > {VENV}/project.stamp"


def test_new_code_restarts_every_component(master: SimulatedHost) -> None:
    assert run_role(node, master, artifacts=build_artifacts("p2")) == restarts("kubelet", "kube-proxy", "flanneld")


def test_a_new_file_restarts_the_service_that_reads_it(master: SimulatedHost, tmp_path: Path) -> None:
    file = tmp_path / "authentication.yaml"
    master.data["authentication_config"] = str(file)
    for comment in ("# first\n", "# second\n"):
        file.write_text(comment + FILES[file.name])
        assert run_role(control_plane, master) == [f"write /etc/kubernetes/{file.name}", *restarts("kube-apiserver")]


def test_a_new_key_restarts_the_service_that_reads_it(fresh: SimulatedHost) -> None:
    run_role(control_plane, fresh)
    Path(fresh.data["pki_directory"], "scheduler.key").unlink()
    assert run_role(control_plane, fresh) == ["write /etc/kubernetes/scheduler.kubeconfig", *restarts("kube-scheduler")]


@pytest.mark.parametrize(("dependencies", "is_new_venv"), [("d1", False), ("d2", True)])
def test_new_code_is_prepared_beside_the_running_one(
    master: SimulatedHost, dependencies: str, is_new_venv: bool
) -> None:
    *preparing, last = run_role(base, master, artifacts=build_artifacts("p2", dependencies))
    assert (preparing[-1], last) == (f"echo p2 > {NEXT_VENV}/project.stamp", "rollout: switch to the new code")
    assert any("import ssl" in command for command in preparing) == is_new_venv
    assert not any(re.search(rf"(rm -rf|-C|>) {VENV}[/ ]", command) for command in preparing)
    assert master.code.identity == f"{dependencies} p2"


def test_only_the_changed_parts_of_unused_code_are_installed(fresh: SimulatedHost) -> None:
    def list_uploads(*hashes: str) -> list[str]:
        commands = run_role(base, fresh, artifacts=build_artifacts(*hashes))
        assert not any(NEXT_VENV in command or "compileall" in command for command in commands)
        return re.findall(r"upload /opt/k8sfromscratch.upload-(?!layer)(\S+).tar.gz", "\n".join(commands))

    everything = ["dependencies-d2", "masters-d2", "project-p2"]
    assert list_uploads("p1", "d1") == ["dependencies-d1", "masters-d1", "project-p1"]
    assert list_uploads("p2", "d1") == ["project-p2"]
    assert list_uploads("p2", "d2") == everything
    del fresh.files[f"{VENV}/project.stamp"]
    assert list_uploads("p2", "d2") == everything, "an interrupted installation begins again"


def test_a_worker_gets_the_packages_of_masters_only_when_it_becomes_one(tmp_path: Path) -> None:
    master, worker = build_hosts(cluster_data(tmp_path))
    run_cluster([master, worker])
    upload = "upload /opt/k8sfromscratch.upload-masters-d1.tar.gz"
    assert upload in master.ran and upload not in worker.ran
    worker.groups = ["masters"]
    commands = run_role(base, worker)
    assert [each for each in commands if each.startswith(("upload", "rollout"))] == [upload]
    assert run_role(base, worker) == []


def test_a_machine_compiles_the_bytecode_that_the_control_host_could_not(fresh: SimulatedHost) -> None:
    commands = run_role(base, fresh, artifacts=build_artifacts(is_compiled=False))
    site = f"{VENV}/lib/python3.13/site-packages"
    compiled = re.findall(r"/usr/bin/python3.13 -m compileall -q -j 0 (.+)", "\n".join(commands))
    assert compiled == [site, f"{VENV}/masters", f"{site}/k8sfromscratch"]


def test_an_unused_docker_gets_our_unit_and_our_images(master: SimulatedHost) -> None:
    master.facts["dockerd"] = "/usr/sbin/dockerd"
    master.facts["containerd"] = "/usr/bin/containerd"
    master.data["runtime"] = "docker"
    master.images.clear()
    commands = run_role(runtime, master)
    assert "systemctl restart docker.service" in commands and any("docker load" in command for command in commands)


@pytest.mark.parametrize(
    ("role", "settings", "name"),
    [
        (log_collector, {"log_endpoint": LOGS}, "log-collector.service"),
        (registry, {"registry": True}, "docker-registry.service"),
        (api_address, {"api_virtual_address": "192.0.2.10"}, "api-address.service"),
        (backup, {"backups": {"recipients": [RECIPIENT]}}, "kfs-backup.timer"),
    ],
)
def test_an_optional_service_comes_and_goes_with_its_setting(
    fresh: SimulatedHost, role: Role, settings: dict[str, Any], name: str
) -> None:
    fresh.data = usual = fresh.data | {"backups": False}
    assert run_role(role, fresh) == []
    fresh.data = usual | settings
    run_role(role, fresh)
    assert name in {*fresh.running, *fresh.timers} & fresh.enabled
    fresh.data = usual
    run_role(role, fresh)
    assert not (fresh.running or fresh.timers or fresh.enabled) and not any(
        path.startswith(SYSTEMD) for path in fresh.files
    )


@pytest.mark.parametrize(
    ("role", "settings", "awaited"),
    [
        (node_ready, {}, ["node master-1"]),
        (node_ready, {"cni": "none"}, ["node master-1 /etc/cni/net.d"]),
        (checks, {"cluster_domain": "a.lan"}, ["dns 10.96.0.10 kubernetes.default.svc.a.lan 10.96.0.1"]),
        (checks, {"cni": "none"}, []),
        (runtime, {}, [HAS_CRI]),
        (control_plane, {}, ["http http://127.0.0.1:2381/health", f"http https://127.0.0.1:6443/readyz {PKI}/ca.crt"]),
        (node, {}, [f"http http://127.0.0.1:{end}" for end in ("10248/healthz", "10247/healthz", "10256/livez")]),
    ],
)
def test_a_role_waits_until_its_services_are_healthy(
    master: SimulatedHost, role: Role, settings: dict[str, Any], awaited: list[str]
) -> None:
    master.data |= settings
    assert run_role(role, master) == []
    assert [check.words for check in master.waited] == awaited


def test_a_deployment_waits_for_a_scheduler_that_it_has_started(master: SimulatedHost) -> None:
    master.stop("kube-scheduler.service")
    run_role(lambda: (control_plane(), runtime(), node_ready()), master)
    assert [check.unit for check in master.waited].count("kube-scheduler.service") == 1


def test_health_is_not_awaited_before_a_pending_restart(master: SimulatedHost) -> None:
    master.data["kubelet_flags"] = "--max-pods=9"
    run_role(node, master)
    assert master.waited == []


@pytest.mark.parametrize(
    ("role", "settings", "failing", "error"),
    [
        (
            api_address,
            {"api_virtual_address": "192.0.2.10"},
            "ip route",
            naming(Code.ADDRESS_MISSING, "192.0.2.10", "master-1"),
        ),
        (backup, {"backups": {"schedule": "daily"}}, "calendar", naming(Code.INVALID_SETTING, "'daily'")),
        (base, {"manifests": ["/no/such.yaml"]}, "", "/no/such.yaml does not exist"),
    ],
)
def test_a_role_refuses_before_any_change(
    fresh: SimulatedHost, role: Role, settings: dict[str, Any], failing: str, error: str
) -> None:
    fresh.data, fresh.failing = fresh.data | settings, failing
    with pytest.raises(PyinfraError, match=error):
        run_role(role, fresh)
    assert fresh.ran == []


def test_a_damaged_authority_is_not_replaced(fresh: SimulatedHost) -> None:
    (folder := Path(fresh.data["pki_directory"])).mkdir()
    for name in ("ca.crt", "ca.key"):
        (folder / name).write_text("damaged")
    with pytest.raises(PyinfraError, match=naming(Code.KEYS_DAMAGED)):
        run_role(pki, fresh)
    assert (folder / "ca.crt").read_text() == "damaged"


def test_a_new_service_starts_without_a_reload(fresh: SimulatedHost) -> None:
    assert run_role(etcd, fresh)[-2:] == [f"{ENABLE} etcd.service", "systemctl restart etcd.service"]


def test_a_new_timer_starts_without_a_reload(fresh: SimulatedHost) -> None:
    name = "renew-certificates.timer"
    assert run_role(renewal, fresh)[-2:] == [f"{ENABLE} {name}", f"systemctl restart {name}"]


def test_the_new_kubelet_has_its_protected_memory_at_once(fresh: SimulatedHost) -> None:
    assert RELOAD in run_role(node, fresh)


def test_the_pods_of_dns_can_wait_for_the_nodes(fresh: SimulatedHost) -> None:
    def list_deployments() -> list[str]:
        return [each["metadata"]["name"] for each in fresh.objects if each["kind"] == "Deployment"]

    run_role(partial(addons, with_dns_pods=False), fresh)
    assert "coredns" not in list_deployments()
    run_role(dns_pods, fresh)
    assert "coredns" in list_deployments()
    assert run_role(addons, fresh) == []
