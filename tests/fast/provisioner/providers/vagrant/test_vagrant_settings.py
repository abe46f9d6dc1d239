"""The Vagrantfile gets its settings from Python."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.libvirt import box
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.vagrant.hypervisor import check_virtualbox
from k8sfromscratch.provisioning.providers.vagrant.provider import VagrantProvider
from k8sfromscratch.provisioning.providers.vagrant.settings import build_settings, main
from tests.support.programs.in_process import run_main
from tests.support.provisioner.providers.vagrant_settings import _no_machines

__all__ = ["_no_machines"]


def run_settings(**variables: str) -> subprocess.CompletedProcess[str]:
    kept = {name: value for name, value in os.environ.items() if not name.startswith("LAB_")}

    def run_program() -> None:
        try:
            main()
        except ProvisioningError as error:
            sys.exit(str(error))

    return run_main(run_program, kept | variables, cwd=Path.cwd())


def build(spec: ClusterSpec, has_kvm: bool) -> dict[str, Any]:
    return build_settings(VagrantProvider(spec, StateDirectory.of_lab()), lambda: has_kvm)


def test_the_variables_configure_the_machines() -> None:
    variables = {"LAB_WORKERS": "0", "LAB_MACHINE_CIDR": "10.70.0.0/23", "LAB_MANAGEMENT_CIDR": "10.71.0.0/24"}
    settings = json.loads(
        run_settings(**variables, LAB_BOX="mine", LAB_DRIVER="qemu", LAB_POOLS="big: {cpus: 8}").stdout
    )
    assert [(each["name"], each["address"], each["cpus"]) for each in settings.pop("machines")] == [
        ("master-1", "10.70.0.11", 2),
        ("big-1", "10.70.0.121", 8),
    ]
    assert settings.pop("emulated_cpu").startswith("max,erms=off,")
    assert settings == {
        "name": "kfs",
        "box": "mine",
        "driver": "qemu",
        "kernel_options": None,
        "libvirt_uri": "qemu:///system",
        "management_cidr": "10.71.0.0/24",
        "netmask": "255.255.254.0",
    }


def test_vagrant_still_knows_a_machine_that_has_left_the_file(tmp_path: Path) -> None:
    (tmp_path / "machines/worker-1/libvirt").mkdir(parents=True)
    (tmp_path / "machines/worker-1/libvirt/id").write_text("1")
    machines = build(ClusterSpec(workers=0), has_kvm=False)["machines"]
    assert {each["name"]: each["is_wanted"] for each in machines} == {"master-1": True, "worker-1": False}


def test_the_variable_of_vagrant_libvirt_selects_the_daemon() -> None:
    settings = json.loads(run_settings(LIBVIRT_DEFAULT_URI="qemu:///session", LAB_DRIVER="qemu").stdout)
    assert settings["libvirt_uri"] == "qemu:///session"


def test_virtualbox_needs_an_allowed_range(tmp_path: Path) -> None:
    file = tmp_path / "networks.conf"
    with pytest.raises(SpecError, match=r"allows only 192.168.56.0/21: .* add the line `\* 10.72.1.0/24`"):
        check_virtualbox(ClusterSpec(), file)
    file.write_text("# ours\n* 2001:db8::/64 10.0.0.0/8\n")
    check_virtualbox(ClusterSpec(), file)


@pytest.mark.parametrize(
    ("driver", "has_kvm", "expected"),
    [("qemu", True, "qemu"), ("kvm", False, "kvm"), ("auto", True, "kvm"), ("auto", False, "qemu")],
)
def test_the_driver_in_the_file_applies(tmp_path: Path, driver: str, has_kvm: bool, expected: str) -> None:
    (tmp_path / "lab.yaml").write_text(f"driver: {driver}")
    assert build(load_spec(tmp_path / "lab.yaml", {}), has_kvm)["driver"] == expected


@pytest.mark.parametrize(("driver", "is_fixed"), [("qemu", True), ("kvm", False)])
def test_only_emulated_machines_load_programs_at_fixed_addresses(driver: str, is_fixed: bool) -> None:
    spec = load_spec(environ={"LAB_DRIVER": driver, "LAB_BOX": box.name()})
    options = build(spec, has_kvm=True)["kernel_options"].split()
    assert {option in options for option in ("norandmaps", "highres=off", "mitigations=off")} == {is_fixed}


def test_each_invalid_value_is_reported() -> None:
    result = run_settings(LAB_DRIVER="xen", LAB_WORKERS="many", LAB_MACHINE_CIDR="10.88.77/24", LAB_MASTERS="2")
    assert (result.returncode, result.stdout) == (1, "")
    for name, value in (("DRIVER", "xen"), ("WORKERS", "many"), ("MACHINE_CIDR", "10.88.77/24")):
        assert f"(got '{value}', from LAB_{name})" in result.stderr
    assert "masters: 2 masters tolerate no more failures than 1" in result.stderr
