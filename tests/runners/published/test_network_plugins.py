"""Each plugin works with the lines of its guide, through the life of a cluster on machines with ssh."""

import json
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.programs import libvirtd
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.machine_state import compare, read_state
from tests.support.published import Published

GUIDE = "plugins.md"
QUIET = str(Path(__file__).with_name("no_usage_reports.yaml"))
BLOCK = (
    "nft 'add table ip test; add chain ip test in { type filter hook prerouting priority -500; udp dport 8472 drop; }'"
)


def read_settings(published: Published, heading: str) -> dict:
    settings = published.read_settings(GUIDE, heading)
    if heading in ("Calico", "Canal"):
        settings["manifests"].append(QUIET)
    return settings


def check(cluster: Cluster, status: int = 0) -> str:
    done = cluster.kfs("check", status=status)
    assert "flannel" not in done.stdout.replace("kube-flannel", "").lower(), done.stdout
    return done.stdout


@pytest.mark.parametrize("heading", ["Calico", "Canal", "Cilium", "Cilium instead of kube-proxy"])
def test_machines_join_reboot_and_leave(clusters: Clusters, published: Published, heading: str) -> None:
    machines = clusters.boot(workers=2)
    before = read_state(machines, "worker-2")
    first, second = machines.listed("worker-1"), machines.listed("worker-2")
    cluster = clusters.own(machines, workers=[first], backups=False, **read_settings(published, heading))

    assert f"The cluster {cluster.name} is ready" in cluster.kfs("apply").stdout
    pods = cluster.get("pods", "--namespace=kube-system", "--selector=k8s-app=kube-dns")["items"]
    assert {pod["status"]["podIP"][:7] for pod in pods} == {"10.244."}
    assert ("kube-proxy" in cluster.ssh("worker-1", "ls /etc/systemd/system")) != ("kube-proxy" in heading)
    assert json.loads(cluster.kfs("plan", "--json").stdout)["changes"] == []

    cluster.write(workers=[first, second])
    cluster.apply()
    check(cluster)

    with machines.starting_again():
        cluster.kfs("reboot", "worker-1", "--yes")
    check(cluster)

    if heading in ("Canal", "Cilium"):  # Calico needs no tunnel within a subnet
        cluster.ssh("worker-1", BLOCK)
        assert "worker-1: UDP 8472" in check(cluster, status=1)
        cluster.ssh("worker-1", "nft delete table ip test")

    cluster.write(workers=[first])
    cluster.apply("--prune")
    check(cluster)
    left = compare(before, read_state(machines, "worker-2"))
    host_paths = ("+ file /run/", "+ file /usr/lib/modules d")  # a container has no such directory before
    assert [line for line in left if line[0] == "+" and not line.startswith(host_paths)] == []


def test_weave_net_on_virtual_machines(published: Published, tmp_path: Path) -> None:
    with libvirtd.running(tmp_path), ExitStack() as cleanup:
        settings = read_settings(published, "Weave Net")
        settings["manifests"][0]["timeout_s"] = 1200  # emulated machines need four minutes for its start
        cluster = Clusters(cleanup).lab(provider="libvirt", workers=1, backups=False, **settings)
        cluster.apply(timeout_s=3000)
        check(cluster)
