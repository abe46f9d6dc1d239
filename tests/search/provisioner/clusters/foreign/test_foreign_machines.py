"""The life of a cluster on machines that differ from Debian and reach no mirror: `foreign_machines.yaml`."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.artifacts import build
from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.lab_steps import CI_LAB_TESTS
from tests.support.programs.lab_commands import UP, build_lab_command
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, Machines, run
from tests.support.provisioner.clusters.machine_state import compare, read_state
from tests.support.provisioner.clusters.pods import run_pod, start_pod
from tests.support.provisioner.clusters.versions import NEXT, using_version

SCRIPTS = yaml.safe_load(Path(__file__).with_name("foreign_machines.yaml").read_text())
BEGIN = "export DEBIAN_FRONTEND=noninteractive PATH=/usr/sbin:/usr/bin; umask 022"
SMALL_PACKETS_AND_NO_NAMES = r"""
for file in /etc/systemd/network/*.network; do printf '[Link]\nMTUBytes=1400\n' >>$file; done
networkctl reload; : >/etc/resolv.conf
"""
ACCEPT_ROOT = (
    "cd /etc/ssh; cp keys/admin keys/root; sed -i /PermitRootLogin/d sshd_config.d/own.conf; systemctl reload ssh"
)
OWN_CONTAINER = "docker inspect --format '{{.State.Pid}}' own; systemctl show --property=MainPID docker containerd"
CHANGED_BY_BOOTS = (" /run/", "/tmp/systemd-private-", " /var/lib/NetworkManager/")
SERVE = "hostname >/tmp/index.html; head -c 99999 /dev/zero | tr '\\0' ' ' >>/tmp/index.html; httpd -f -h /tmp"


def prepare(machines: Machines) -> None:
    image = build.ensure().image("busybox").archive.read_bytes()
    subprocess.run(machines.access("worker-2").argv("cat >/var/tmp/own.tar"), input=image, check=True)

    def change(name: str) -> None:
        machines.ssh(name, "sh -e", stdin=f"{BEGIN}\n{{\n{SCRIPTS[name]}{SMALL_PACKETS_AND_NO_NAMES}}} </dev/null\n")

    with ThreadPoolExecutor() as pool:
        list(pool.map(change, SCRIPTS))


def require_traffic(cluster: Cluster, name: str) -> None:
    """The responses are larger than a packet."""
    ask = f"for n in {' '.join(SCRIPTS)}; do until wget -T 5 -qO- on-$n 2>/dev/null; do sleep 1; done; done"
    for node in SCRIPTS:
        assert run_pod(cluster, f"{name}-{node}", node, ask).split() == [f"on-{other}" for other in SCRIPTS]


def test_a_foreign_cluster_works_through_its_whole_life(clusters: Clusters, tmp_path: Path) -> None:
    cluster = clusters.own(clusters.boot(workers=2, release="trixie"), registry=True)
    cluster.environment["KFS_BACKUP_PASSPHRASE"] = "foreign"
    prepare(cluster.machines)
    before = {name: read_state(cluster.machines, name) for name in SCRIPTS}
    own_container = cluster.ssh("worker-2", OWN_CONTAINER)

    assert "we have not tested rocky 9.4" in " ".join(cluster.apply()["notices"])
    cluster.kfs("check")
    for node in SCRIPTS:
        start_pod(cluster, f"on-{node}", node, SERVE, "--port=80", "--expose", "--restart=Always")
    require_traffic(cluster, "first")
    assert run_pod(cluster, "mtu", "master-1", "cat /sys/class/net/eth0/mtu").strip() == "1350"
    again = cluster.apply()
    assert (again["changes"], again["notices"]) == ([], [])

    cluster.ssh("worker-1", "systemctl daemon-reload && systemctl restart systemd-networkd")
    cluster.ssh("worker-2", "systemctl restart NetworkManager && firewall-cmd --reload")
    require_traffic(cluster, "reloaded")
    assert cluster.ssh("worker-1", "networkctl list --no-legend cni0 flannel.1").count("unmanaged") == 2
    assert "unmanaged" in cluster.ssh("worker-2", "nmcli --get-values GENERAL.STATE device show cni0")

    cluster.kubectl("create", "configmap", "saved")
    cluster.kfs("backup", "create", str(tmp_path / "backup"))
    cluster.kubectl("delete", "configmap", "saved")
    cluster.kfs("restore", "--yes", str(tmp_path / "backup"))
    cluster.get("configmap", "saved")
    with using_version(cluster, tmp_path / "next", NEXT):
        cluster.apply()
    assert cluster.ssh("worker-2", OWN_CONTAINER) == own_container

    for name in ("worker-1", "worker-2"):
        cluster.machines.power_off(name)
        cluster.machines.start(name)
    require_traffic(cluster, "booted")

    cluster.kfs("destroy", "--yes")
    cluster.ssh("worker-2", "docker exec own true && test ! -e /var/lib/containerd/k8sfromscratch")
    for name, earlier in before.items():
        files = [line for line in compare(earlier, read_state(cluster.machines, name)) if line[2:].startswith("file ")]
        assert [line for line in files if not any(path in line for path in CHANGED_BY_BOOTS)] == [], name


@pytest.mark.timeout(7200)
def test_the_tests_of_the_lab_pass_on_foreign_machines(clusters: Clusters) -> None:
    """These tests start and stop machines, so the provider of the lab takes the machines over."""
    machines = clusters.boot(workers=2, release="trixie")
    prepare(machines)
    for name in SCRIPTS:
        machines.ssh(name, ACCEPT_ROOT)
    run(build_lab_command(*UP), env=machines.environment)
    run(
        [sys.executable, "-m", "pytest", "--verbose", *CI_LAB_TESTS], cwd=ROOT, env=machines.environment, timeout_s=6000
    )
