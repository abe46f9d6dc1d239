"""The real scripts that read a machine. The refusals of a deployment depend on what they find."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.components.etcd.disk.lmdb_backend import Identity, LmdbBackend
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.core.lifecycle.keys import AUTHORITIES, ENCRYPTION_KEY
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.connections.installation import Installation
from k8sfromscratch.provisioning.model import fingerprints
from tests.support.folder_machine.machine import FolderMachine


def test_a_machine_without_our_software_has_nothing(machine: FolderMachine) -> None:
    machine.write(f"{layout.UNITS}/kubelet.service", "ExecStart=kubelet \\\n    --cluster-dns=10.0.0.10\n")
    assert machine.remote.read_installation() == Installation()
    assert machine.read_tree("/run") == {}


@pytest.mark.parametrize(
    ("path", "field"),
    [
        (f"{layout.ETCD_DATA}/db/data.mdb", "has_etcd_data"),
        (f"{layout.ETCD_DATA}/wal/1.wal", "has_control_plane"),
        (layout.EXTERNAL_ETCD, "has_external_etcd"),
        ("/var/lib/kubelet/pods/0123/volume", "has_pods"),
    ],
)
def test_data_are_found_without_units_and_without_python(machine: FolderMachine, path: str, field: str) -> None:
    machine.write(path, "data")
    assert getattr(machine.remote.read_installation(), field)


def test_the_identity_of_a_stopped_member_is_read_from_its_file(machine: FolderMachine) -> None:
    machine.install_python()
    machine.install_service("etcd", "--quota-backend-bytes=1024")
    machine.install_service("kube-apiserver", "--service-cluster-ip-range=10.1.0.0/16")
    machine.system.active.clear()
    backend = LmdbBackend(machine.make_directory(layout.ETCD_DATA) / "db", 1 << 20, sync=False)
    backend.identify(Identity(10, 11))
    backend.close()
    found = machine.remote.read_master_installation()
    assert found.has_etcd_data and (found.etcd_data.cluster_id, found.etcd_data.member_id) == (10, 11)
    assert found.etcd is None and not found.is_etcd_started and found.etcd_quota_bytes == 1024
    assert found.is_serving, "the apiserver starts with the machine"
    assert found.settings == {"service_cidr": "10.1.0.0/16"}


def test_a_master_and_the_control_host_compute_the_same_fingerprints(machine: FolderMachine) -> None:
    spec = {
        "authorities": [{"name": name, "common_name": common_name} for name, common_name in AUTHORITIES.items()],
        "key_pairs": [{"name": "sa", "algorithm": "ec"}],
        "random_keys": [{"name": Path(ENCRYPTION_KEY).stem}],
    }
    pki = machine / layout.PKI
    ensure(pki, PkiSpec.model_validate(spec), datetime.now(UTC))
    machine.write(layout.ENCRYPTION, f"keys:\n  - name: key1\n    secret: {(pki / ENCRYPTION_KEY).read_text()}")
    on_masters = (*fingerprints.CERTIFICATES, "signer-ca.key", "sa.key", ENCRYPTION_KEY)
    expected = fingerprints.read_fingerprints(pki)
    assert machine.remote.read_installation().keys == {name: expected[name] for name in on_masters}


def test_a_bug_report_has_secrets_only_in_the_part_that_removes_them(machine: FolderMachine) -> None:
    machine.install_service("kubelet")
    for path in (layout.KEYS, f"{layout.PKI}/sa.key", layout.SUPER_ADMINISTRATOR, "/var/log/pods/shop_db_1/db/0.log"):
        machine.write(path, "SECRET")
    machine.write(layout.ENCRYPTION, "  - secret: SECRET-1\n")
    machine.write(f"{layout.KUBERNETES}/backup/s3_credentials", "aws_secret_access_key = SECRET-2\n")
    machine.write("/var/log/pods/kube-system_dns_1/dns/0.log", "a line of the log")
    parts = machine.remote.read_diagnostics()
    assert parts.pop("secrets").split() == ["SECRET-1", "SECRET-2"]
    assert "a line of the log" in parts["logs/kube-system-pods.log"] and "keys.json" in parts["files.txt"]
    assert [name for name, text in parts.items() if "SECRET" in text] == []


@pytest.fixture
def server(machine: FolderMachine) -> FolderMachine:
    """Has what the preflight's script needs."""
    machine.make_directory("/opt")
    for program in ("uname", "findmnt", "systemd-detect-virt"):
        machine.replace_program(program, "")
    return machine


@pytest.mark.usefixtures("server")
def test_a_port_is_ours_if_any_of_its_processes_is(machine: FolderMachine) -> None:
    owners = {
        6443: '("sh",pid=9,fd=3),("python",pid=71,fd=3)',
        2379: '("etcd",pid=7,fd=3),("etcd",pid=710,fd=3)',
        10250: '("python",pid=71,fd=4)',
        10262: '("systemd",pid=1,fd=40)',
        10249: '("systemd",pid=1,fd=41)',
    }
    lines = [f"LISTEN 0 128 0.0.0.0:{port} 0.0.0.0:* users:({users})\n" for port, users in owners.items()]
    for program, output in {"uname": "", "findmnt": "", "systemd-detect-virt": "", "ss": "".join(lines)}.items():
        machine.replace_program(program, output)
    machine.write("/proc/71/cmdline", f"{machine.root}/opt/k8sfromscratch/bin/python")
    machine.write("/etc/systemd/system/kfs-backup-agent.socket", "[Socket]\nListenStream=10.0.0.1:10262\n")
    assert machine.remote.read_facts([]).ports == {2379: "etcd", 10249: "systemd"}


@pytest.mark.usefixtures("server")
def test_the_preflight_reads_the_system_and_changes_nothing(machine: FolderMachine) -> None:
    outputs = {
        "uname": "x86_64\n",
        "findmnt": "rw,noexec\n",
        "systemd-detect-virt": "",
        "ss": 'LISTEN 0 128 0.0.0.0:2379 0.0.0.0:* users:(("etcd",pid=7,fd=3))\n',
    }
    for program, output in outputs.items():
        machine.replace_program(program, output)
    machine.write("/etc/os-release", "ID=debian\nVERSION_ID=12\n")
    machine.write("/proc/meminfo", "MemTotal: 2097152 kB\n")
    machine.write("/proc/1/comm", "systemd\n")
    machine.write("/etc/sysctl.d/99-own.conf", "net.ipv4.ip_forward = 0\n")
    before = machine.read_tree()
    facts = machine.remote.read_facts([])
    assert (facts.release, facts.systemd, facts.memory_mb) == ("debian 12", "systemd", 2048)
    assert facts.ports == {2379: "etcd"}
    assert [found.path for found in facts.directories if found.is_noexec] == ["/opt", "/opt/cni/bin"]
    assert facts.sysctls == (("/etc/sysctl.d/99-own.conf", "net.ipv4.ip_forward", "0"),)
    assert machine.read_tree() == before


@pytest.mark.usefixtures("server")
def test_the_preflight_finds_runtimes_leftovers_and_authorities(machine: FolderMachine) -> None:
    for program, output in {"uname": "", "findmnt": "", "systemd-detect-virt": "", "ss": ""}.items():
        machine.replace_program(program, output)
    machine.replace_program("containerd", "containerd containerd.io v2.1.4 75cb2b7\n")
    leftovers = ("/etc/cni/net.d/10-calico.conflist", "/etc/kubernetes/manifests/etcd.yaml")
    for path in (*leftovers, "/etc/pki/tls/certs/ca-bundle.crt", "/etc/docker/daemon.json", "/sys/fs/selinux/enforce"):
        machine.write(path, "1")
    machine.write(f"{layout.UNITS}/containerd.service", f"KFS_INPUTS=1\nExecStart={machine / '/usr/bin/containerd'}\n")
    machine.system.active.add("firewalld.service")
    facts = machine.remote.read_facts([])
    assert (facts.containerd, facts.containerd_major, facts.runs_own_containerd) == ("/usr/bin/containerd", 2, True)
    assert (facts.own_units, facts.active_units) == ({"containerd.service"}, {"firewalld.service"})
    assert (*facts.network_configurations, *facts.static_pods) == leftovers
    assert (facts.has_ca_directory, facts.ca_file) == (False, "/etc/pki/tls/certs/ca-bundle.crt")
    assert facts.is_docker_configured and facts.is_selinux_enforcing and facts.missing_programs == ()


def test_a_member_that_is_starting_counts_as_started(machine: FolderMachine) -> None:
    machine.install_service("etcd")
    machine.system.outputs["systemctl is-active etcd"] = "activating\n"
    machine.system.exit_codes["systemctl is-active etcd"] = 3
    assert machine.remote.read_installation().is_etcd_started


@pytest.mark.usefixtures("server")
def test_the_preflight_finds_what_overrides_a_unit_in_the_folders_that_systemd_names(machine: FolderMachine) -> None:
    folders = ("/run/systemd/transient", layout.UNITS, "/usr/lib/systemd/system")
    machine.system.outputs["systemctl show"] = " ".join(str(machine / folder) for folder in folders)
    for path, text in {
        "/run/systemd/transient/kubelet.service": "",
        f"{layout.UNITS}/kubelet.service": "",
        f"{layout.UNITS}/kubelet.service.d/masked.conf": "",
        "/usr/lib/systemd/system/kubelet.service.d/masked.conf": "ExecStart=",
        "/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf": "[Service]\n  ExecStart =\n",
        "/usr/lib/systemd/system/service.d/10-timeout.conf": "[Service]\n#User=a\nTimeoutStopFailureMode=abort\n",
    }.items():
        machine.write(path, text)
    assert machine.remote.read_facts([]).unit_overrides == (
        "/run/systemd/transient/kubelet.service",
        "/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf",
    )


@pytest.mark.usefixtures("server")
def test_the_preflight_describes_the_nearest_directory_that_exists(machine: FolderMachine) -> None:
    machine.write("/etc/cni", "a file")
    found = {each.path: each for each in machine.remote.read_facts([]).directories}
    assert (found["/etc/cni/net.d"].existing, found["/etc/cni/net.d"].state) == ("/etc/cni", "no_directory")
    assert (found["/var/lib/etcd"].existing, found["/var/lib/etcd"].state) == ("/var/lib", "writable")
    assert found["/var/lib/etcd"].free_mb > 0
