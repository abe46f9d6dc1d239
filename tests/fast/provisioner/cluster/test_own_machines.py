"""The file with the user's machines: the resulting hosts, errors in the file, and messages for hosts that cannot be
reached.
"""

import runpy
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines, load_machines
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.paths import ROOT

GOOD: dict[str, Any] = {
    "name": "mine",
    "masters": [{"name": "master-1", "address": "192.0.2.11"}],
    "workers": [
        {"name": "worker-1", "address": "192.0.2.21", "ssh": {"host": "gateway", "port": 2222, "user": "root"}}
    ],
    "ssh": {"user": "admin", "key": "~/.ssh/own"},
}


def loaded(tmp_path: Path, **changes: Any) -> Any:
    file = tmp_path / "machines.yaml"
    file.write_text(yaml.safe_dump({**GOOD, **changes}))
    return load_machines({"KFS_MACHINES": str(file)})


def test_machines_become_hosts(tmp_path: Path) -> None:
    own = loaded(tmp_path)
    ((master, data),) = own.hosts(own.masters, {})
    assert master == "@own/master-1"
    assert (data["ssh_hostname"], data["ssh_port"], data["ssh_user"], data["_sudo"]) == (
        "192.0.2.11",
        None,
        "admin",
        True,
    )
    assert data["ssh_key"] == str(Path("~/.ssh/own").expanduser())
    assert (data["node_name"], data["node_address"], data["api_address"]) == ("master-1", "192.0.2.11", "192.0.2.11")
    assert data["pki_directory"] == str(paths.CLUSTERS_DIR / "mine" / "pki")
    ((_, worker),) = own.hosts(own.workers, {})
    assert (worker["ssh_hostname"], worker["ssh_port"], worker["_sudo"]) == ("gateway", 2222, False)


def test_a_sudo_password_comes_from_the_environment_and_is_used_only_with_sudo(tmp_path: Path) -> None:
    own = loaded(tmp_path)
    hosts = dict(own.hosts([*own.masters, *own.workers], {"KFS_SUDO_PASSWORD": "secret"}))
    assert hosts["@own/master-1"]["_sudo_password"] == "secret"
    assert "_sudo_password" not in hosts["@own/worker-1"]


def test_hosts_have_all_data_that_those_of_the_lab_have(tmp_path: Path) -> None:
    ((_, lab),) = runpy.run_path(str(ROOT / "inventories" / "lab.py"))["masters"]
    names = {name for name, value in lab.items() if not name.startswith("_") and isinstance(value, (str, int, float))}
    own = loaded(tmp_path)
    ((_, data),) = own.hosts(own.masters, {})
    assert len(names) > 8 and names - data.keys() == {"is_lab", "lab_record", "lab_storage", "cluster_file"}


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"masters": []}, "masters: List should have at least 1 item"),
        (
            {"masters": [{"name": f"m{n}", "address": f"192.0.2.{n}"} for n in (1, 2)]},
            "2 masters tolerate no more failures than 1",
        ),
        ({"workers": [{"name": "master-1", "address": "192.0.2.9"}]}, "name master-1 is used twice"),
        ({"workers": [{"name": "w", "address": "192.0.2.11"}]}, "address 192.0.2.11 is used twice"),
        ({"workers": [{"name": "Worker_1", "address": "192.0.2.21"}]}, "workers.0.name: String should match pattern"),
        (
            {"workers": [{"name": "w", "address": "192.0.2.300"}]},
            "workers.0.address: '192.0.2.300' is neither an IP address nor a DNS name",
        ),
        (
            {"pod_cidr": "192.0.0.0/16"},
            "pod_cidr 192.0.0.0/16 and the address of master-1 192.0.2.11 overlap",
        ),
        ({"service_cidr": "10.244.64.0/20"}, "pod_cidr 10.244.0.0/16 and service_cidr 10.244.64.0/20 overlap"),
        ({"service_cidr": "10.96.0.0/24"}, "service_cidr: 10.96.0.0/24 is too small"),
        ({"node_port_range": "40000-30000"}, "node_port_range 40000-30000 is not a range of ports"),
        ({"ssh": {"user": "admin", "sudo": "perhaps"}}, "ssh.sudo: Input should be a valid boolean"),
        ({"ssh": {"username": "admin"}}, "ssh.username: Extra inputs are not permitted"),
        ({"hosts": []}, "hosts: Extra inputs are not permitted"),
        ({"nodes": {"worker-9": {}}}, "nodes: the cluster has no node worker-9"),
        ({"api_virtual_address": "192.0.2.11"}, "api_virtual_address 192.0.2.11 and the address of master-1"),
    ],
)
def test_errors_in_the_file_have_their_position(tmp_path: Path, changes: dict[str, Any], said: str) -> None:
    with pytest.raises(SpecError) as raised:
        loaded(tmp_path, **changes)
    assert said in str(raised.value) and str(tmp_path / "machines.yaml") in str(raised.value)


@pytest.mark.parametrize("text", ["- a\n- list\n", "masters: [\n", ""])
def test_a_file_must_contain_a_mapping(tmp_path: Path, text: str) -> None:
    file = tmp_path / "machines.yaml"
    file.write_text(text)
    with pytest.raises(SpecError, match=r"machines\.yaml"):
        load_machines({"KFS_MACHINES": str(file)})


def test_a_missing_variable_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(SpecError, match="No such file"):
        load_machines({"KFS_MACHINES": str(tmp_path / "absent.yaml")})
    monkeypatch.delenv("KFS_MACHINES", raising=False)
    with pytest.raises(SystemExit, match="set KFS_MACHINES to the file that lists your machines"):
        runpy.run_path(str(ROOT / "inventories" / "example_ssh.py"))


def test_an_error_in_the_labs_configuration_has_no_traceback(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_WORKERS", "many")
    with pytest.raises(SystemExit, match=r"workers: Input should be a valid integer.*from LAB_WORKERS"):
        runpy.run_path(str(ROOT / "inventories" / "lab.py"))


def test_the_example_file_is_valid(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KFS_MACHINES", str(ROOT / "inventories" / "example_ssh.yaml"))
    found = runpy.run_path(str(ROOT / "inventories" / "example_ssh.py"))
    assert [name for name, _ in found["masters"]] == ["@own/master-1"]
    assert [name for name, _ in found["workers"]] == ["@own/worker-1", "@own/worker-2"]


def test_a_file_for_sign_in_is_checked_before_the_deploy(tmp_path: Path) -> None:
    machines = {"masters": [{"name": "m", "address": "192.0.2.1"}]}
    example = ROOT / "inventories" / "example_authentication.yaml"
    found = OwnMachines.model_validate({**machines, "authentication_config": str(example)})
    assert found.cluster_data()["authentication_config"] == str(example)
    wrong = tmp_path / "wrong.yaml"
    wrong.write_text(example.read_text().replace("audiences", "audience"))
    with pytest.raises(ValueError, match=r"jwt\[0\].issuer.audience"):
        OwnMachines.model_validate({**machines, "authentication_config": str(wrong)})


def test_scheduler_profiles_are_checked_before_the_deploy(tmp_path: Path) -> None:
    machines = {"masters": [{"name": "m", "address": "192.0.2.1"}]}
    file = tmp_path / "scheduler.yaml"
    head = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
    file.write_text(f"{head}profiles: [{{schedulerName: batch}}]\n")
    found = OwnMachines.model_validate({**machines, "scheduler_config": str(file)})
    assert found.cluster_data()["scheduler_config"] == str(file)
    file.write_text(f"{head}profiles: [{{name: batch}}]\n")
    with pytest.raises(ValueError, match=r"profiles\[0\].name"):
        OwnMachines.model_validate({**machines, "scheduler_config": str(file)})


def test_flags_of_a_machine_override_those_of_all_machines() -> None:
    special = {"name": "w", "address": "192.0.2.2", "kubelet_flags": "--reserved-cpus=0-1"}
    machines = {"masters": [{"name": "m", "address": "192.0.2.1"}], "workers": [special]}
    found = OwnMachines.model_validate({**machines, "kubelet_flags": "--max-pods=250 --reserved-cpus=0"})
    flags = [data["kubelet_flags"] for _, data in found.hosts([*found.masters, *found.workers], {})]
    assert flags == ["--max-pods=250 --reserved-cpus=0", "--max-pods=250 --reserved-cpus=0 --reserved-cpus=0-1"]
    with pytest.raises(ValueError, match="unknown flag: --max-pod"):
        OwnMachines.model_validate({**machines, "kubelet_flags": "--max-pod=250"})


def test_machines_of_a_dual_stack_cluster_have_two_addresses(tmp_path: Path) -> None:
    masters = [{"name": "master-1", "address": "192.0.2.11", "address_ipv6": "2001:db8::11"}]
    own = loaded(tmp_path, masters=masters, workers=[], ip_families="ipv6,ipv4")
    ((_, data),) = own.hosts(own.masters, {})
    assert (data["node_address"], data["node_ips"]) == ("192.0.2.11", ["2001:db8::11", "192.0.2.11"])
    assert (data["service_cidr_ipv6"], data["service_cidr"]) == ("fd00:10:96::/112", "10.96.0.0/16")
    assert data["dns_address"] == "fd00:10:96::a"
    with pytest.raises(SpecError, match="ip_families ipv6 needs the address_ipv6 of worker-1"):
        loaded(tmp_path, masters=masters, ip_families="ipv6")
    with pytest.raises(SpecError, match="pod_cidr_ipv6 2001:db8::/56 and the address_ipv6 of master-1"):
        loaded(tmp_path, masters=masters, workers=[], ip_families="ipv6", pod_cidr_ipv6="2001:db8::/56")
