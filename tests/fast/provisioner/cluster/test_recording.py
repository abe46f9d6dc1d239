"""A deployment that `kfs cluster` did not start leaves a cluster file from which `kfs cluster` manages the cluster."""

import argparse
from pathlib import Path
from typing import Any

import pytest
from pyinfra.api import Config, Inventory, State

from k8sfromscratch.provisioning import decrypted, paths
from k8sfromscratch.provisioning.cluster import recording
from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.model.state_directory import StateDirectory, list_names
from k8sfromscratch.provisioning.providers.inventory import open_lab
from k8sfromscratch.provisioning.providers.loader import find_other_file
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.vagrant.provider import VagrantProvider

USERS_FILE = "name: mine\nmasters: [{name: other, address: 192.0.2.9}]\n"


@pytest.fixture(autouse=True)
def notices(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    shown: list[str] = []
    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path / "clusters")
    monkeypatch.setattr(recording, "notify", shown.append)
    return shown


def record(masters: list[Any], workers: list[Any], **overrides: Any) -> None:
    inventory = Inventory(([*masters, *workers], {}), overrides, masters=(masters, {}), workers=(workers, {}))
    State(inventory, Config())
    recording.record_cluster(list(inventory))


def record_plain(directory: Path | None = None, worker: str = "beta", **worker_data: Any) -> None:
    data = ClusterSettings(backend="wireguard").build_host_data(
        "mine", "192.0.2.1", directory or paths.CLUSTERS_DIR / "mine"
    )
    first, second = (
        data | {"node_name": name, "node_address": address, "node_ips": [address]}
        for name, address in (("m", "192.0.2.1"), ("w", "192.0.2.2"))
    )
    record([("alpha", first)], [(worker, second | worker_data)])


def select(name: str = "mine") -> Any:
    return selection.select(argparse.Namespace(name=name, file=None))


def test_a_plain_inventory_is_recorded_without_its_password(tmp_path: Path, notices: list[str]) -> None:
    login = {"ssh_user": "admin", "ssh_port": 2222, "_sudo": True, "_sudo_password": "hunter2"}
    record_plain(tmp_path / "keys", node_labels={"gpu": "yes"}, **login)
    cluster = select()
    master, worker = (data for _, data in cluster.spec.hosts([*cluster.spec.masters, *cluster.spec.workers], {}))
    assert (cluster.directory, cluster.spec.backend, cluster.spec.api_address, notices) == (
        tmp_path / "keys",
        "wireguard",
        "",
        [],
    )
    assert (master["ssh_hostname"], master["_sudo"], master["node_labels"]) == ("alpha", False, {})
    assert (worker["ssh_user"], worker["ssh_port"], worker["_sudo"], worker["node_labels"]) == (
        "admin",
        2222,
        True,
        {"gpu": "yes"},
    )
    assert "hunter2" not in cluster.source.text


def test_decrypted_values_are_not_recorded(tmp_path: Path, notices: list[str]) -> None:
    decrypted.remember(b"hunter2")
    try:
        record_plain(node_labels={"token": "hunter2"})
    finally:
        decrypted.forget()
    assert "encrypted values" in notices[0] and not list(tmp_path.rglob("cluster.yaml"))


def test_a_file_of_machines_is_recorded_with_the_same_data(notices: list[str]) -> None:
    machines = [{"name": f"m{n}", "address": f"192.0.2.{n}", "address_ipv6": f"fd01::{n}"} for n in (1, 2)]
    machines[1] |= {"taints": ["gpu=true:NoSchedule"], "kubelet_flags": "--max-pods=20"}
    values = {"ip_families": "ipv6,ipv4", "timeout_factor": 3, "node_labels": {"a": "b"}, "ssh": {"user": "admin"}}
    own = OwnMachines.model_validate({"name": "mine", "masters": machines[:1], "workers": machines[1:], **values})
    record(own.list_hosts("master"), own.list_hosts("worker"))
    assert notices == []
    assert all(select().spec.list_hosts(role) == own.list_hosts(role) for role in ("master", "worker"))


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        ({"worker": "@local"}, "@local is not reached by SSH"),
        ({"ssh_password": "hunter2"}, "beta has the data ssh_password"),
        ({"history_minutes": 9}, "cannot describe the data history_minutes of beta"),
        ({"admin_kubeconfig": "/elsewhere"}, "cannot describe the data admin_kubeconfig of beta"),
    ],
)
def test_an_inventory_that_no_file_describes_gets_a_notice(
    notices: list[str], data: dict[str, Any], reason: str
) -> None:
    record_plain(**data)
    assert len(notices) == 1 and reason in notices[0] and list_names() == []


def test_only_a_recorded_file_is_replaced(tmp_path: Path, notices: list[str]) -> None:
    record_plain()
    record_plain(ssh_port=2222)
    assert select().spec.workers[0].ssh["port"] == 2222
    copy = StateDirectory.find("mine").applied_file
    ClusterFile(tmp_path / "cluster.yaml", USERS_FILE).save(copy)
    record_plain()
    assert (copy.read_text(), notices) == (USERS_FILE, [])


@pytest.mark.parametrize(("address", "is_other"), [("192.0.2.1", False), ("192.0.2.9", True)])
def test_only_a_file_with_its_masters_selects_a_recorded_cluster(tmp_path: Path, address: str, is_other: bool) -> None:
    record_plain()
    file = ClusterFile(
        tmp_path / "cluster.yaml", values={"name": "mine", "masters": [{"name": "m", "address": address}]}
    )
    assert find_other_file(file, StateDirectory.find("mine")) == (
        StateDirectory.find("mine").applied_file if is_other else None
    )


def test_the_name_of_another_cluster_stays_with_it(tmp_path: Path, notices: list[str]) -> None:
    (tmp_path / "first/pki").mkdir(parents=True)
    record_plain(tmp_path / "first")
    record_plain(tmp_path / "second")
    record(open_lab({"LAB_NAME": "mine", "KFS_LAB_DIR": str(tmp_path / "lab")}).list_hosts("master"), [])
    assert select().directory == tmp_path / "first"
    assert ["the name mine belongs to" in notice for notice in notices] == [True, True]


def test_a_lab_is_recorded_with_the_data_of_the_command_line(tmp_path: Path) -> None:
    lab = open_lab({"LAB_NAME": "mine", "LAB_WORKERS": "0", "KFS_LAB_DIR": str(tmp_path / ".lab")})
    record(lab.list_hosts("master"), [], history_minutes=9, prune=True)
    cluster = select()
    assert (cluster.directory, cluster.spec.workers, cluster.spec.history_minutes) == (tmp_path / ".lab", 0, 9)


def test_the_cluster_of_vagrant_up_keeps_vagrants_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    variables = {"VAGRANT_DOTFILE_PATH": str(tmp_path / ".vagrant")}
    lab = open_lab(variables | {"LAB_NAME": "mine", "LAB_PROVIDER": "vagrant", "KFS_LAB_DIR": str(tmp_path / ".lab")})
    provider = lab.provider
    provider.variables = variables
    monkeypatch.setattr(provider, "list_hosts", lambda _role: [("@own/master-1", provider.build_host_data())])
    record(lab.list_hosts("master"), [])
    cluster = select()
    assert isinstance(cluster.provider, VagrantProvider) and cluster.provider.has_state()
    assert cluster.kubeconfig == provider.kubeconfig and variables.items() <= cluster.variables.items()
    assert not (tmp_path / ".lab").exists()


def test_a_plain_inventory_of_a_labs_machines_leaves_it_a_lab(notices: list[str]) -> None:
    state_directory = StateDirectory.find("mine")
    LabRecord(provider="nspawn").save(state_directory)
    ClusterFile(state_directory.applied_file).save(state_directory.applied_file, {"name": "mine", "provider": "nspawn"})
    record_plain()
    assert select().spec.provider == "nspawn" and "the cluster mine is a lab" in notices[0]


def test_changes_in_a_recorded_file_are_kept_and_reported(notices: list[str]) -> None:
    record_plain()
    record_plain(worker="gamma")
    file = StateDirectory.find("mine").applied_file
    assert file.read_text().startswith("# Do not edit") and notices == []
    file.write_text(edited := f"{file.read_text()}registry: true\n")
    record_plain()
    (kept,) = file.parent.glob("edited-*.yaml")
    assert kept.read_text() == edited and str(kept) in notices[0]
