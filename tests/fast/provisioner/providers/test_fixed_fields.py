"""Commands for an existing lab use the configuration that it was created with, regardless of the current
environment.
"""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers import fixed_fields
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

NO_LIBVIRT = "qemu+unix:///system?socket=/nonexistent"
LIBVIRT_LAB: dict[str, Any] = {
    "provider": "libvirt",
    "made_with": {
        "provider": "libvirt",
        "name": "mine",
        "machine_cidr": "10.77.0.0/24",
        "masters": "1",
        "libvirt_uri": NO_LIBVIRT,
        "libvirt_bridge": "",
    },
    "libvirt": {"uri": NO_LIBVIRT, "network": "mine-machines", "pool": "mine-machines"},
    "machines": {"master-1": {"root": "mine-master-1"}},
}


def record_of(spec: ClusterSpec) -> LabRecord:
    record = LabRecord()
    fixed_fields.save(spec, record)
    return record


def lab(directory: Path, *words: str, **environment: str) -> subprocess.CompletedProcess[str]:
    kept = {name: value for name, value in os.environ.items() if not name.startswith("LAB_")}
    return subprocess.run(
        [sys.executable, "-m", "k8sfromscratch.provisioning.providers", *words],
        cwd=ROOT,
        env={**kept, "KFS_LAB_DIR": str(directory), **environment},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


@pytest.mark.parametrize(
    ("changed", "said"),
    [
        (
            {"provider": "libvirt"},
            ("provider: the existing lab was created with 'nspawn', .* restore it or run `make lab-down`"),
        ),
        ({"name": "other"}, "name: the existing lab was created with 'kfs'"),
        ({"machine_cidr": "10.99.0.0/24"}, "machine_cidr: the existing lab was created with '10.89.0.0/24'"),
        (
            {"pod_cidr": "10.200.0.0/16"},
            r"pod_cidr: the existing lab was created with '10.244.0.0/16', .*: restore it",
        ),
        ({"service_cidr": "10.97.0.0/16"}, r"service_cidr: the existing lab was created with '10.96.0.0/16'"),
        ({"ip_families": "ipv4,ipv6"}, r"ip_families: the existing lab was created with 'ipv4', .*restore it"),
        ({"backend": "host-gw"}, r"backend: the existing lab was created with 'vxlan', .*restore it"),
        ({"shared_directory": "/srv"}, r"shared_directory: the existing lab was created with ''"),
        ({"cluster_domain": "k8s.lan"}, r"cluster_domain: the existing lab was created with 'cluster.local'"),
    ],
)
def test_fixed_fields_cannot_change_while_the_lab_exists(home: ClusterHome, changed: dict[str, Any], said: str) -> None:
    record = record_of(ClusterSpec())
    record.save(home)
    with pytest.raises(SpecError, match=said):
        fixed_fields.check(ClusterSpec(**changed), home)


def test_other_fields_can_change(home: ClusterHome) -> None:
    record = record_of(ClusterSpec())
    record.save(home)
    fixed_fields.check(ClusterSpec(workers=5, libvirt_uri="qemu:///session", node_port_range="30000-30999"), home)
    LabRecord().save(home)
    fixed_fields.check(ClusterSpec(name="other", masters=3), home)


@pytest.mark.parametrize(("field", "value"), [("memory_mb", 4096), ("disk_gb", 40)])
def test_fields_without_effect_on_existing_machines_cannot_change(home: ClusterHome, field: str, value: int) -> None:
    record = record_of(ClusterSpec())
    record.save(home)
    with pytest.raises(SpecError, match=rf"{field}: .* cannot be changed .got '{value}'.: restore it"):
        fixed_fields.check(ClusterSpec.model_validate({field: value}), home)


def test_the_libvirt_daemon_cannot_change(home: ClusterHome) -> None:
    record = record_of(ClusterSpec(provider="libvirt"))
    record.save(home)
    with pytest.raises(SpecError, match="libvirt_uri: the existing lab was created with 'qemu:///system'"):
        fixed_fields.check(ClusterSpec(provider="libvirt", libvirt_uri="qemu:///session", libvirt_bridge="br0"), home)


def test_the_gateway_cannot_change(home: ClusterHome) -> None:
    record_of(ClusterSpec(provider="libvirt")).save(home)
    changed = ClusterSpec.model_validate({"provider": "libvirt", "machine_network": {"gateway": "10.89.0.2"}})
    with pytest.raises(SpecError, match=r"machine_network.gateway: the existing lab was created with '10.89.0.1'"):
        fixed_fields.check(changed, home)


def test_status_describes_the_existing_lab(tmp_path: Path) -> None:
    nspawn = {
        "provider": "nspawn",
        "made_with": {"provider": "nspawn", "name": "mine", "machine_cidr": "10.77.0.0/24", "masters": "1"},
    }
    (tmp_path / "record.json").write_text(json.dumps({**nspawn, "machines": {"master-1": {"root": "/nowhere"}}}))
    assert lab(tmp_path, "status").stdout == "master-1\tstopped\t10.77.0.11\n"
    assert (
        lab(tmp_path, "status", LAB_PROVIDER="libvirt", LAB_MASTERS="3", LAB_MACHINE_CIDR="10.99.0.0/24").stdout
        == "master-1\tstopped\t10.77.0.11\n"
    )


def test_a_lab_is_found_if_the_environment_names_another_provider(home: ClusterHome, tmp_path: Path) -> None:
    (tmp_path / "record.json").write_text(json.dumps(LIBVIRT_LAB))
    done = lab(tmp_path, "down")
    assert done.returncode == 1 and "libvirt" in done.stderr and "Traceback" not in done.stderr
    assert LabRecord.load(home).machines.keys() == {"master-1"}, (
        "its machines can still be running, so they remain in the record"
    )


@pytest.mark.parametrize("variable", ["LAB_MONITORING", "LAB_MONITORNG"])
def test_a_wrong_variable_does_not_prevent_the_removal(tmp_path: Path, variable: str) -> None:
    (tmp_path / "record.json").write_text(json.dumps(LIBVIRT_LAB))
    said = lab(tmp_path, "down", **{variable: "maybe"}).stderr
    assert "libvirt" in said and variable not in said, "it gets as far as the lab's daemon"


def test_vagrants_machines_are_not_part_of_the_lab(home: ClusterHome, tmp_path: Path) -> None:
    (tmp_path / "record.json").write_text(json.dumps(LIBVIRT_LAB))
    for word in ("up", "down"):
        done = lab(tmp_path, word, LAB_PROVIDER="vagrant")
        assert done.returncode == 1 and "`vagrant destroy -f` to remove it" in done.stderr
    assert LabRecord.load(home).machines.keys() == {"master-1"}


def test_a_lab_cannot_be_removed_while_it_is_created(tmp_path: Path) -> None:
    """Without the lock, `down` would miss the objects that `up` creates at the same time."""
    (tmp_path / "record.json").write_text(json.dumps(LIBVIRT_LAB))
    lock = tmp_path / "up.lock"
    holder = (
        "import fcntl, sys; f = open(sys.argv[1], 'w'); fcntl.flock(f, fcntl.LOCK_EX); print('held', flush=True);"
        " sys.stdin.read()"
    )
    with subprocess.Popen(
        [sys.executable, "-c", holder, str(lock)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as other:
        assert other.stdout is not None and other.stdout.readline() == "held\n"
        done = lab(tmp_path, "down")
        other.communicate()
    assert done.returncode == 1 and "another command is running" in done.stderr
