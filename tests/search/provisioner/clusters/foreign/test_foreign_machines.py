"""The life of a cluster on machines that differ from Debian and reach no mirror: `foreign_machines.yaml`."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml

from k8sfromscratch.provisioning.artifacts import build
from tests.search.provisioner.clusters.conftest import Cluster, Clusters
from tests.search.provisioner.clusters.machine_state import compare, read_state
from tests.search.provisioner.clusters.pods import run_pod, start_pod
from tests.search.provisioner.clusters.versions import NEXT, using_version

SCRIPTS = yaml.safe_load(Path(__file__).with_name("foreign_machines.yaml").read_text())
BEGIN = "export DEBIAN_FRONTEND=noninteractive PATH=/usr/sbin:/usr/bin; umask 022"
SMALL_PACKETS_AND_NO_NAMES = r"""
for file in /etc/systemd/network/*.network; do printf '[Link]\nMTUBytes=1400\n' >>$file; done
networkctl reload; : >/etc/resolv.conf
"""
OWN_CONTAINER = "docker inspect --format '{{.State.Pid}}' own; systemctl show --property=MainPID docker containerd"
CHANGED_BY_BOOTS = (" /run/", "/tmp/systemd-private-", " /var/lib/NetworkManager/")
SERVE = "hostname >/tmp/index.html; head -c 99999 /dev/zero | tr '\\0' ' ' >>/tmp/index.html; httpd -f -h /tmp"


def prepare(cluster: Cluster) -> None:
    image = build.ensure().image("busybox").archive.read_bytes()
    subprocess.run(cluster.access("worker-2").argv("cat >/var/tmp/own.tar"), input=image, check=True)

    def run(name: str) -> None:
        cluster.ssh(name, "sh -e", stdin=f"{BEGIN}\n{{\n{SCRIPTS[name]}{SMALL_PACKETS_AND_NO_NAMES}}} </dev/null\n")

    with ThreadPoolExecutor() as pool:
        list(pool.map(run, SCRIPTS))


def require_traffic(cluster: Cluster, name: str) -> None:
    """The responses are larger than a packet."""
    ask = f"for n in {' '.join(SCRIPTS)}; do until wget -T 5 -qO- on-$n 2>/dev/null; do sleep 1; done; done"
    for node in SCRIPTS:
        assert run_pod(cluster, f"{name}-{node}", node, ask).split() == [f"on-{other}" for other in SCRIPTS]


def test_a_foreign_cluster_works_through_its_whole_life(clusters: Clusters, tmp_path: Path) -> None:
    cluster = clusters.own(clusters.boot(workers=2, release="trixie"), registry=True)
    cluster.environment["KFS_BACKUP_PASSPHRASE"] = "foreign"
    prepare(cluster)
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
