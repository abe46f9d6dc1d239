"""The table for the CIS Kubernetes Benchmark matches the files and flags that the roles install."""

import re
from pathlib import Path

import pytest
from cryptography import x509

from k8sfromscratch.component_base.flags import Flags
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags
from k8sfromscratch.components.etcd.config import EtcdFlags
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.components.kubelet.config import KubeletFlags
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.components.scheduler.config import SchedulerFlags
from tests.support.deploys.run import cluster_data, run_cluster
from tests.support.deploys.simulated_host import SimulatedHost
from tests.support.fake_machines.system import SYSTEMD

PAGE = Path(__file__).resolve().parents[4] / "docs" / "appendix" / "cis_benchmark.md"
PROGRAMS: dict[str, type[Flags]] = {
    "etcd": EtcdFlags,
    "flanneld": FlannelFlags,
    "kube-apiserver": ApiServerFlags,
    "kube-controller-manager": ControllerManagerFlags,
    "kube-proxy": ProxyFlags,
    "kube-scheduler": SchedulerFlags,
    "kubelet": KubeletFlags,
}
SECTIONS = {
    "1.1": 21, "1.2": 30, "1.3": 7, "1.4": 2, "2": 7, "3.1": 3, "3.2": 2, "4.1": 10, "4.2": 14, "4.3": 1,
    "5.1": 13, "5.2": 12, "5.3": 2, "5.4": 2, "5.5": 1, "5.6": 4,
}  # fmt: skip
"""Number of controls in each section of the benchmark."""
ROW = re.compile(
    r"^\| (\d[\d., ]+) \| [^|]+ \| (met|other way|not met|does not apply|users) \| ([^|]+) \|$", re.MULTILINE
)
FLAG = re.compile(r"`([\w-]+) (--[\w-]+=)([^`]*)`")
FILE = re.compile(r"`(\d{3}) ([\w-]+):([\w-]+) (/[^`]+)`")
SETTING = re.compile(r"`([\w-]+\.service) (\w+=[^`]+)`")


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> SimulatedHost:
    """A master after all roles have run."""
    directory = tmp_path_factory.mktemp("lab")
    data = cluster_data(directory)
    master = SimulatedHost("master-1", "192.0.2.11", ["masters"], data)
    run_cluster([master])
    return master


def rows() -> list[tuple[str, str, str]]:
    """Returns (controls, state, implementation or reason) of each row."""
    return ROW.findall(PAGE.read_text())


def unit(machine: SimulatedHost, name: str) -> list[str]:
    return [line.strip().removesuffix(" \\") for line in machine.files[SYSTEMD + name].splitlines()]


def test_every_control_has_one_row() -> None:
    listed = [control for controls, _, _ in rows() for control in controls.split(", ")]
    assert sorted(listed) == sorted(
        f"{section}.{number}" for section, count in SECTIONS.items() for number in range(1, count + 1)
    )


def test_a_control_that_is_met_refers_to_something_that_is_checked() -> None:
    for controls, state, how in rows():
        checked = [*FLAG.findall(how), *FILE.findall(how), *SETTING.findall(how)]
        assert state != "met" or checked or "](../" in how, controls


def test_programs_run_with_the_flags_of_the_table(machine: SimulatedHost) -> None:
    """Compares parsed flags, so the table can also state defaults."""
    found = [flag for _, _, how in rows() for flag in FLAG.findall(how)]
    assert len(found) > 40
    for program, flag, value in found:
        argv = [line for line in unit(machine, f"{program}.service") if line.startswith("--")]
        stated = [*(word for word in argv if not word.startswith(flag)), flag + value]
        assert PROGRAMS[program].parse(stated) == PROGRAMS[program].parse(argv), (
            f"{program} does not run with {flag}{value}"
        )


def test_files_have_the_modes_and_owners_of_the_table(machine: SimulatedHost) -> None:
    found = [file for _, _, how in rows() for file in FILE.findall(how)]
    assert len(found) > 15
    for mode, owner, group, path in found:
        assert machine.modes[path] == (mode, owner, group), path


def test_units_have_the_settings_of_the_table(machine: SimulatedHost) -> None:
    found = [setting for _, _, how in rows() for setting in SETTING.findall(how)]
    assert found
    for name, setting in found:
        assert setting in unit(machine, name), f"{name} has no line {setting}"


def test_only_administrators_have_administrator_permissions(machine: SimulatedHost) -> None:
    """No component's certificate contains a group with the role cluster-admin (control 5.1.1)."""
    groups = {}
    for path, content in machine.files.items():
        if path.endswith(".crt"):
            subject = x509.load_pem_x509_certificate(content.encode()).subject
            groups[path] = {str(name.value) for name in subject.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME)}
    assert len(groups) > 10
    assert {path for path, names in groups.items() if names & {"kubeadm:cluster-admins", "system:masters"}} == set()


def test_only_the_owner_can_read_private_keys_and_kubeconfigs(machine: SimulatedHost) -> None:
    secret = {
        path for path, content in machine.files.items() if "PRIVATE KEY" in content or "client-key-data: " in content
    }
    assert len(secret) > 10
    assert {path for path in secret if machine.modes[path][0] != "600"} == set()
