"""A cluster on machines that are hardened or configured by others: docs/howto/clusters/hardened_machines.md."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.pods import run_pod, start_pod

VARIANTS = yaml.safe_load(Path(__file__).with_name("machine_variants.yaml").read_text())
USER = """
useradd --create-home --shell /bin/bash deploy
cp /etc/ssh/keys/admin /etc/ssh/keys/deploy
echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy
apt-get -qq update
"""


def change(cluster: Cluster, scripts: dict[str, list[str]]) -> None:
    def run(name: str) -> None:
        script = "\n".join(scripts[name]).replace("MACHINES", cluster.machines.environment["LAB_MACHINE_CIDR"])
        begin = "export DEBIAN_FRONTEND=noninteractive PATH=/usr/sbin:/usr/bin; umask 022"
        cluster.ssh(name, "sh -e", stdin=f"{begin}\n{{\n{script}\n}} </dev/null\n")

    with ThreadPoolExecutor() as pool:
        list(pool.map(run, scripts))


def select_refused(field: str) -> dict[str, list[str]]:
    return {name: [each[field] for each in variants.values()] for name, variants in VARIANTS["refused"].items()}


@pytest.fixture(scope="module")
def plain(clusters: Clusters) -> Cluster:
    cluster = clusters.own(clusters.boot(workers=2, release="trixie"))
    change(cluster, {name: [USER] for name in cluster.machines.addresses})
    cluster.write(ssh=cluster.values["ssh"] | {"user": "deploy"})
    return cluster


@pytest.fixture(scope="module")
def refusal(plain: Cluster) -> str:
    """The output of a deployment to machines that have the variants which cannot work."""
    change(plain, select_refused("script"))
    output = plain.kfs("apply", status=1).stderr
    change(plain, select_refused("undo"))
    for name in plain.machines.addresses:
        plain.ssh(name, "test ! -e /opt/k8sfromscratch && test ! -e /etc/kubernetes")
    return " ".join(output.split())


@pytest.fixture(scope="module")
def cluster(plain: Cluster, refusal: str) -> Cluster:
    change(plain, {name: [*variants.values(), "systemctl reload ssh"] for name, variants in VARIANTS["works"].items()})
    plain.environment["KFS_SUDO_PASSWORD"] = "it's $ecret"
    plain.apply()
    return plain


def test_the_preflight_names_what_cannot_work(refusal: str) -> None:
    assert [text for texts in select_refused("message").values() for text in texts if text not in refusal] == [], (
        refusal
    )


def test_pods_of_all_machines_reach_each_other_and_dns(cluster: Cluster) -> None:
    nodes = list(cluster.machines.addresses)
    systems = {
        node["metadata"]["name"]: node["status"]["nodeInfo"]["osImage"] for node in cluster.get("nodes")["items"]
    }
    assert systems == dict.fromkeys(nodes, "Debian GNU/Linux 13 (trixie)")
    for node in nodes:
        start_pod(cluster, f"on-{node}", node, "hostname >/tmp/index.html; httpd -f -h /tmp", "--port=80", "--expose")
    ask = f"for n in {' '.join(nodes)}; do until wget -T 5 -qO- on-$n 2>/dev/null; do sleep 1; done; done"
    for node in nodes:
        assert run_pod(cluster, f"from-{node}", node, ask).split() == [f"on-{name}" for name in nodes]


def test_the_software_of_the_owner_stays(cluster: Cluster) -> None:
    cluster.ssh("worker-1", "systemctl is-active docker")
    assert "install ok installed" in cluster.ssh("worker-2", "dpkg --status containerd.io")


def test_a_second_run_changes_nothing(cluster: Cluster) -> None:
    assert cluster.apply()["changes"] == []


def test_the_password_is_in_no_log_and_a_wrong_one_is_tried_once(cluster: Cluster) -> None:
    right = cluster.environment["KFS_SUDO_PASSWORD"]
    cluster.environment["KFS_SUDO_PASSWORD"] = "wrong"
    try:
        assert "KFS_SUDO_PASSWORD" in cluster.kfs("apply", status=1).stderr
    finally:
        cluster.environment["KFS_SUDO_PASSWORD"] = right
    journal = cluster.ssh("master-1", "journalctl --no-pager --identifier=sudo")
    assert "$ecret" not in journal and "COMMAND=" in journal
    assert journal.count("authentication failure") == 1
