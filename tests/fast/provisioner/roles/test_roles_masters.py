"""Three masters: their connections, and which files are the same on all or different on each."""

from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from k8sfromscratch.roles import addons, control_plane, etcd, node
from tests.support.deploys.run import build_hosts, cluster_data, run_role
from tests.support.deploys.simulated_host import SimulatedHost

MASTERS = ("192.0.2.11", "192.0.2.12", "192.0.2.13")


@pytest.fixture
def machines(tmp_path: Path) -> list[SimulatedHost]:
    """master-1, master-2, master-3, worker-1."""
    return build_hosts(cluster_data(tmp_path), masters=3)


def run(machines: list[SimulatedHost], place: int, role: Any) -> SimulatedHost:
    machine = machines[place]
    run_role(role, machine, [other for other in machines if other is not machine])
    return machine


def flags(machine: SimulatedHost, unit: str) -> dict[str, str]:
    lines = machine.files[f"/etc/systemd/system/{unit}.service"].splitlines()
    pairs = [
        line.strip().removesuffix(" \\").removeprefix("--").partition("=")
        for line in lines
        if line.strip().startswith("--")
    ]
    return {name: value for name, _, value in pairs}


def server_of(machine: SimulatedHost, kubeconfig: str) -> str:
    (cluster,) = yaml.safe_load(machine.files[f"/etc/kubernetes/{kubeconfig}"])["clusters"]
    return str(cluster["cluster"]["server"])


def certificate(machine: SimulatedHost, file: str) -> x509.Certificate:
    return x509.load_pem_x509_certificate(machine.files[f"/etc/kubernetes/pki/{file}"].encode())


def alternative_names(machine: SimulatedHost, file: str) -> set[str]:
    names = certificate(machine, file).extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    return {str(name.value) for name in names}


@pytest.mark.parametrize("place", [0, 1, 2])
def test_each_apiserver_uses_the_local_etcd_first_and_knows_the_others(
    machines: list[SimulatedHost], place: int
) -> None:
    master = run(machines, place, control_plane.control_plane)
    servers = flags(master, "kube-apiserver")["etcd-servers"].split(",")
    others = [address for address in MASTERS if address != MASTERS[place]]
    assert servers == [f"https://{address}:2379" for address in ("127.0.0.1", *others)]
    assert flags(master, "kube-apiserver")["advertise-address"] == MASTERS[place]


def test_a_masters_components_use_its_own_apiserver(machines: list[SimulatedHost]) -> None:
    master = run(machines, 1, control_plane.control_plane)
    run(machines, 1, node.node)
    configs = ("controller-manager.kubeconfig", "scheduler.kubeconfig", "kubelet.kubeconfig", "kube-proxy.kubeconfig")
    assert {server_of(master, config) for config in configs} == {"https://192.0.2.12:6443"}
    assert "apiserver-balancer.service" not in master.units


def test_a_workers_components_use_its_balancer(machines: list[SimulatedHost]) -> None:
    worker = run(machines, 3, node.node)
    assert {server_of(worker, f"{name}.kubeconfig") for name in ("kubelet", "kube-proxy")} == {"https://127.0.0.1:6444"}
    assert flags(worker, "apiserver-balancer")["backends"] == ",".join(f"{address}:6443" for address in MASTERS)
    assert "apiserver-balancer.service" in worker.running
    assert [path for path in worker.files if path.endswith(".key")] == ["/etc/kubernetes/pki/kubelet.key"], (
        "the balancer needs no secret"
    )


def test_an_external_balancer_is_used_instead(machines: list[SimulatedHost]) -> None:
    for machine in machines:
        machine.data.update(api_address="192.0.2.5")
    worker = run(machines, 3, node.node)
    assert server_of(worker, "kubelet.kubeconfig") == "https://192.0.2.5:6443"
    assert "apiserver-balancer.service" not in worker.units
    master = run(machines, 1, control_plane.control_plane)
    assert "192.0.2.5" in alternative_names(master, "apiserver.crt")


def test_an_apiservers_certificate_contains_all_its_addresses(machines: list[SimulatedHost]) -> None:
    master = run(machines, 2, control_plane.control_plane)
    wanted = {"127.0.0.1", "192.0.2.13", "192.0.2.11", "10.96.0.1", "kubernetes.default.svc.cluster.local"}
    assert wanted <= alternative_names(master, "apiserver.crt")


def test_shared_keys_are_the_same_on_all_masters(machines: list[SimulatedHost]) -> None:
    ran = [run(machines, place, control_plane.control_plane) for place in range(3)]
    for shared in (
        "sa.key",
        "sa.pub",
        "signer-ca.key",
        "signer-ca.crt",
        "front-proxy-ca.crt",
        "etcd/ca.crt",
        "trusted-ca.crt",
    ):
        assert len({master.files[f"/etc/kubernetes/pki/{shared}"] for master in ran}) == 1, shared
    assert len({master.files["/etc/kubernetes/pki/apiserver.key"] for master in ran}) == 3


def test_only_the_first_master_applies_the_add_ons(machines: list[SimulatedHost]) -> None:
    """Otherwise all masters would create the same objects at the same time."""
    first = run(machines, 0, addons.addons)
    second = run(machines, 1, addons.addons)
    assert first.objects and not second.objects
    assert first.files["/etc/kubernetes/manifests.d/masters.yaml"].count("NoSchedule") == 3
    assert server_of(second, "admin.conf") == "https://192.0.2.12:6443"


def test_the_administrators_kubeconfig_names_the_cluster_and_each_master(machines: list[SimulatedHost]) -> None:
    master = run(machines, 0, addons.addons)
    config = yaml.safe_load(Path(master.data["admin_kubeconfig"]).read_text())
    assert config["current-context"] == "kubernetes-admin@test"
    assert {cluster["name"]: cluster["cluster"]["server"] for cluster in config["clusters"]} == {
        "test": "https://192.0.2.11:6443",
        "test-master-1": "https://192.0.2.11:6443",
        "test-master-2": "https://192.0.2.12:6443",
        "test-master-3": "https://192.0.2.13:6443",
    }
    assert [context["name"] for context in config["contexts"]] == [
        f"kubernetes-admin@{cluster['name']}" for cluster in config["clusters"]
    ]


def test_the_unit_of_a_member_names_no_other_member(machines: list[SimulatedHost]) -> None:
    ran = [run(machines, place, etcd.etcd) for place in range(3)]
    assert MASTERS[0] not in ran[1].files["/etc/systemd/system/etcd.service"]
    assert [flags(master, "etcd")["name"] for master in ran] == ["master-1", "master-2", "master-3"]
    peer = certificate(ran[1], "etcd/peer.crt")
    usages = peer.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    assert set(usages) == {
        ExtendedKeyUsageOID.SERVER_AUTH,
        ExtendedKeyUsageOID.CLIENT_AUTH,
    }, "members call and are called"
    assert "192.0.2.12" in alternative_names(ran[1], "etcd/peer.crt")
    assert ran[1].modes["/etc/kubernetes/pki/etcd/peer.key"] == ("600", "etcd", "etcd")
    assert flags(ran[1], "etcd")["peer-client-cert-auth"] == "true"
