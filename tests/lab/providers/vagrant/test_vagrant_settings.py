"""The Vagrantfile gets its settings from Python."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from k8sfromscratch.lab.providers.libvirt import box
from k8sfromscratch.lab.providers.vagrant.settings import build_settings
from k8sfromscratch.lab.spec import load_spec


def run_settings(**variables: str) -> subprocess.CompletedProcess[str]:
    kept = {name: value for name, value in os.environ.items() if not name.startswith("LAB_")}
    command = [sys.executable, "-m", "k8sfromscratch.lab.providers.vagrant.settings"]
    return subprocess.run(command, env=kept | variables, capture_output=True, text=True, timeout=120, check=False)


def test_the_variables_configure_the_machines() -> None:
    variables = {"LAB_WORKERS": "1", "LAB_MACHINE_CIDR": "10.70.0.0/23", "LAB_MANAGEMENT_CIDR": "10.71.0.0/24"}
    assert json.loads(run_settings(**variables, LAB_BOX="mine", LAB_DRIVER="qemu").stdout) == {
        "name": "kfs",
        "box": "mine",
        "driver": "qemu",
        "kernel_options": None,
        "memory_mb": 2048,
        "cpus": 2,
        "management_cidr": "10.71.0.0/24",
        "netmask": "255.255.254.0",
        "machines": [
            {"name": "master-1", "role": "master", "address": "10.70.0.11", "weight": 2},
            {"name": "worker-1", "role": "worker", "address": "10.70.0.101", "weight": 1},
        ],
    }


@pytest.mark.parametrize(
    ("driver", "has_kvm", "expected"),
    [("qemu", True, "qemu"), ("kvm", False, "kvm"), ("auto", True, "kvm"), ("auto", False, "qemu")],
)
def test_the_driver_in_the_file_applies(tmp_path: Path, driver: str, has_kvm: bool, expected: str) -> None:
    (tmp_path / "lab.yaml").write_text(f"driver: {driver}")
    assert build_settings(load_spec(tmp_path / "lab.yaml", {}), has_kvm)["driver"] == expected


@pytest.mark.parametrize(("driver", "is_fixed"), [("qemu", True), ("kvm", False)])
def test_only_emulated_machines_load_programs_at_fixed_addresses(driver: str, is_fixed: bool) -> None:
    spec = load_spec(environ={"LAB_DRIVER": driver, "LAB_BOX": box.name()})
    options = build_settings(spec, has_kvm=True)["kernel_options"].split()
    assert {option in options for option in ("norandmaps", "highres=off", "mitigations=off")} == {is_fixed}


def test_each_invalid_value_is_reported() -> None:
    result = run_settings(LAB_DRIVER="xen", LAB_WORKERS="many", LAB_MACHINE_CIDR="10.88.77/24", LAB_MASTERS="2")
    assert (result.returncode, result.stdout) == (1, "")
    for name, value in (("DRIVER", "xen"), ("WORKERS", "many"), ("MACHINE_CIDR", "10.88.77/24")):
        assert f"(got '{value}', from LAB_{name})" in result.stderr
    assert "masters: 2 masters tolerate no more failures than 1" in result.stderr
