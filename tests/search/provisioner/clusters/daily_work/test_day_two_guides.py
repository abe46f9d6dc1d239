"""Runs the commands of the guides for day two, as they are written."""

from pathlib import Path

import pytest

from tests.support.provisioner.clusters.backup import write_inventory
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.guides import Guide
from tests.support.provisioner.clusters.upgrade import read_dns_image
from tests.support.provisioner.clusters.versions import create_with_last_release

DATABASE = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: db
        image: busybox
        imagePullPolicy: IfNotPresent
        command: [sleep, inf]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
"""


@pytest.fixture
def cluster(clusters: Clusters) -> Cluster:
    created = clusters.lab(workers=1)
    created.apply()
    return created


def list_nodes(cluster: Cluster) -> list[str]:
    return [node["metadata"]["name"] for node in cluster.get("nodes")["items"]]


def test_the_plan_shows_drift_and_the_check_passes(cluster: Cluster) -> None:
    settings, troubleshooting = Guide("settings.md", __file__), Guide("troubleshooting.md", __file__)
    cluster.ssh("worker-1", "echo 'net.ipv4.ip_forward = 0' >>/etc/sysctl.d/90-k8sfromscratch.conf")
    cluster.ssh("worker-1", "chmod 644 /etc/kubernetes/kubelet.kubeconfig")
    settings.follow(cluster, "plan")
    cluster.apply()
    assert "is healthy" in troubleshooting.follow(cluster, "check")
    assert settings.remaining == troubleshooting.remaining == []


def test_a_worker_joins_gets_a_volume_and_leaves(cluster: Cluster) -> None:
    machines, workloads = Guide("grow_and_shrink.md", __file__), Guide("workloads.md", __file__)
    cluster.kubectl("create", "namespace", "shop")
    cluster.kubectl("--namespace=shop", "apply", "--filename=-", stdin=DATABASE)
    cluster.kubectl("--namespace=shop", "rollout", "status", "statefulset/db", "--timeout=300s")
    cluster.kubectl("--namespace=shop", "exec", "db-0", "--", "touch", "/data/kept")

    cluster.write(workers=2)
    machines.follow(cluster, "plan")
    workloads.follow(cluster, "volume move", answer="yes\n")
    assert cluster.get("--namespace=shop", "pod", "db-0")["spec"]["nodeName"] == "worker-2"

    cluster.write(workers=1)
    assert "shop/db" in workloads.follow(cluster, "--dry-run")
    machines.follow(cluster, "--prune")
    assert list_nodes(cluster) == ["master-1", "worker-1"]
    assert cluster.kubectl("--namespace=shop", "exec", "db-0", "--", "ls", "/data") == "kept\n"
    assert machines.remaining == workloads.remaining == []


def test_an_upgrade_goes_back_and_the_machines_reboot(clusters: Clusters, tmp_path: Path) -> None:
    guide, cluster = Guide("upgrade.md", __file__), clusters.lab(workers=1)
    create_with_last_release(cluster, tmp_path)
    before = read_dns_image(cluster)
    guide.follow(cluster, "apply")
    assert read_dns_image(cluster) != before
    guide.follow(cluster, "rollback")
    assert read_dns_image(cluster) == before
    guide.follow(cluster, "apply")
    boot = cluster.ssh("worker-1", "systemctl show --property=UserspaceTimestampMonotonic")
    guide.follow(cluster, "reboot")
    assert cluster.ssh("worker-1", "systemctl show --property=UserspaceTimestampMonotonic") != boot
    assert guide.remaining == []


def test_keys_are_replaced(clusters: Clusters) -> None:
    machines = clusters.boot()
    cluster = clusters.own(machines)
    cluster.apply()
    guide, authority = Guide("keys.md", __file__), cluster.directory / "pki/ca.crt"
    first = authority.read_text()
    assert "expire" in guide.follow(cluster, "kfs status")
    guide.follow(cluster, "cluster rotate", answer="yes\n")
    assert authority.read_text() != first
    write_inventory(cluster, machines)
    printed = [guide.follow(cluster, "pyinfra") for _ in range(4)]
    assert ["The rotation is complete" in text for text in printed] == [False, False, False, True]
    assert guide.remaining == []
