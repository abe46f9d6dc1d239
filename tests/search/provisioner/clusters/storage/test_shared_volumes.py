"""The class `shared` in a lab with default settings. The last tests turn scheduled backups on."""

import json
from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.providers.faults import Faults
from tests.support.docker_host import DockerHost
from tests.support.provisioner.clusters.docker import NUMBER, use_host
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.shared_volumes import (
    create_claim,
    create_user,
    list_connected,
    list_pods,
    remove_all,
    run_in,
    wait_for_event,
)
from tests.support.provisioner.clusters.waiting import let_pass, wait_until

PARTITION_S = 15 * 60


@pytest.fixture(scope="module")
def lab(clusters: Clusters) -> Cluster:
    cluster = clusters.lab(workers=2)
    cluster.environment |= {"KFS_BACKUP_PASSPHRASE": "test"}
    cluster.apply()
    return cluster


@pytest.fixture
def cluster(lab: Cluster) -> Iterator[Cluster]:
    remove_all(lab)
    yield lab


def share_claims_through_a_snapshot(cluster: Cluster) -> None:
    claims = {"named": "shared", "plain": None}
    for claim, storage_class in claims.items():
        create_claim(cluster, claim, storage_class=storage_class)
        for number in "12":
            create_user(cluster, claim + number, claim, f"worker-{number}")
    for claim in claims:
        run_in(cluster, f"{claim}1", f"echo {claim} >/data/file")
        assert run_in(cluster, f"{claim}2", "cat /data/file") == claim
    cluster.kfs("snapshot", "save", "shared")
    run_in(cluster, "named1", "echo later >/data/file")
    cluster.kfs("snapshot", "restore", "shared", "--yes")
    assert [run_in(cluster, f"{claim}2", "cat /data/file") for claim in claims] == [*claims]
    cluster.kfs("snapshot", "delete", "shared", "--yes")
    assert cluster.apply()["changes"] == []


def test_two_nodes_share_a_claim_with_and_without_a_class_also_after_a_snapshot(cluster: Cluster) -> None:
    share_claims_through_a_snapshot(cluster)
    devices = run(["losetup", "--associated", str(cluster.directory / "volumes/disk.img")]).stdout
    assert len(devices.splitlines()) == 1


def test_a_lab_in_docker_has_the_class(clusters: Clusters, needs: Callable[..., None], monkeypatch) -> None:
    needs("dockerd", "docker", "iptables")
    host = DockerHost(CACHE_DIR.resolve() / "docker-host", NUMBER)  # runc refuses a path with a link
    clusters.cleanup.enter_context(use_host(host))
    monkeypatch.setenv("DOCKER_HOST", host.url)
    cluster = clusters.lab(provider="docker", workers=2)
    cluster.apply()
    share_claims_through_a_snapshot(cluster)


def test_a_volume_reports_its_own_usage_and_grows(cluster: Cluster) -> None:
    def read_usage() -> tuple[int, int] | None:
        summary = json.loads(cluster.kubectl("get", "--raw=/api/v1/nodes/worker-1/proxy/stats/summary"))
        volumes = [volume for pod in summary["pods"] for volume in pod.get("volume", ()) if "pvcRef" in volume]
        return (volumes[0]["usedBytes"] >> 20, volumes[0]["capacityBytes"] >> 20) if volumes else None

    create_claim(cluster, "files")
    create_user(cluster, "web", "files", "worker-1")
    run_in(cluster, "web", "dd if=/dev/urandom of=/data/file bs=1M count=7")
    cluster.kubectl("patch", "pvc/files", '--patch={"spec": {"resources": {"requests": {"storage": "200Mi"}}}}')
    cluster.kubectl("wait", "pvc/files", "--for=jsonpath={.status.capacity.storage}=200Mi", "--timeout=150s")
    wait_until(lambda: read_usage() == (7, 200), 150)


def test_a_volume_for_one_node_moves_when_its_pod_has_ended(cluster: Cluster) -> None:
    create_claim(cluster, "db", "ReadWriteOnce")
    create_user(cluster, "first", "db", "worker-1")
    run_in(cluster, "first", "echo rows >/data/file")
    create_user(cluster, "second", "db", "worker-2")
    wait_for_event(cluster, "It moves when its pods on worker-1 have ended")
    cluster.ssh("worker-1", "systemctl stop kubelet")
    cluster.kubectl("delete", "deployment/first")
    cluster.kubectl("delete", "pods", "--selector=app=first", "--force")
    cluster.kubectl("delete", "node/worker-1")
    let_pass(10)
    assert [pod["status"]["phase"] for pod in list_pods(cluster, "second")] == ["Pending"]
    cluster.ssh("worker-1", "systemctl start kubelet")
    assert run_in(cluster, "second", "cat /data/file") == "rows"
    assert "shared-" not in cluster.ssh("worker-1", "cat /proc/[0-9]*/mountinfo", status=None)


def test_a_fenced_machine_loses_its_volume(cluster: Cluster) -> None:
    create_claim(cluster, "db", "ReadWriteOnce")
    create_user(cluster, "db", "db")
    run_in(cluster, "db", "echo rows >/data/file")
    node = list_pods(cluster, "db")[0]["spec"]["nodeName"]
    cluster.kfs("stop", "--power-off", node)
    cluster.kubectl("taint", "node", node, "node.kubernetes.io/out-of-service=off:NoExecute")
    wait_until(lambda: [pod["spec"].get("nodeName") for pod in list_pods(cluster, "db")].count(node) == 0)
    assert run_in(cluster, "db", "cat /data/file") == "rows"
    cluster.kubectl("taint", "node", node, "node.kubernetes.io/out-of-service-")
    cluster.kfs("start", node)


def test_no_pod_writes_below_a_missing_mount(cluster: Cluster) -> None:
    create_claim(cluster, "files")
    create_user(cluster, "web", "files", "worker-2", "until [ -e /data/end ]; do sleep 0.2; done; rm /data/end")
    run_in(cluster, "web", "true")
    cluster.ssh("worker-2", "mkdir -p /mnt/aside && mount --bind /mnt/volumes /mnt/aside && umount -l /mnt/volumes")
    try:
        cluster.kubectl("exec", "deployment/web", "--", "touch", "/data/end", status=None)
        wait_for_event(cluster, "the shared storage /mnt/volumes cannot be used: it is not mounted")
        wait_until(lambda: list_connected(cluster) == ["master-1", "worker-1"])
        done = cluster.kfs("apply", status=1)
        assert "worker-2 cannot use the shared storage /mnt/volumes (it is not mounted" in done.stderr
        assert cluster.ssh("worker-2", "ls -A /mnt/volumes") == ""
    finally:
        cluster.ssh("worker-2", "mount --bind /mnt/aside /mnt/volumes && umount /mnt/aside")
    run_in(cluster, "web", "true")
    wait_until(lambda: len(list_connected(cluster)) == 3)


def test_a_deleted_volume_returns(cluster: Cluster) -> None:
    create_claim(cluster, "files")
    create_user(cluster, "web", "files")
    run_in(cluster, "web", "echo upload >/data/file")
    remove_all(cluster)
    assert "default/files" in cluster.kfs("volume", "deleted").stdout
    cluster.kfs("volume", "recover", "files", "--yes")
    create_user(cluster, "web", "files")
    assert run_in(cluster, "web", "cat /data/file") == "upload"
    assert cluster.get("pvc/files")["spec"]["accessModes"] == ["ReadWriteMany"]


def test_a_volume_moves_between_the_classes(cluster: Cluster) -> None:
    create_claim(cluster, "db", "ReadWriteOnce", None)
    create_user(cluster, "db", "db")
    run_in(cluster, "db", "echo made >/data/file && chown 7:8 /data/file")
    for name in ("shared", "local-path"):
        cluster.kfs("volume", "move", "db", f"--class={name}", "--yes")
        assert cluster.get("pvc/db")["spec"]["storageClassName"] == name
        run_in(cluster, "db", f"echo {name} >>/data/file")
    assert run_in(cluster, "db", "cat /data/file; stat -c %u:%g /data/file").split() == [
        "made",
        "shared",
        "local-path",
        "7:8",
    ]


def fill_two_claims(cluster: Cluster) -> None:
    create_claim(cluster, "files")
    create_claim(cluster, "db", "ReadWriteOnce")
    for name, claim, node in (("web1", "files", "worker-1"), ("web2", "files", "worker-2"), ("db", "db", "")):
        create_user(cluster, name, claim, node)
    write_both(cluster, "saved")


def write_both(cluster: Cluster, text: str) -> None:
    for name in ("web1", "web2", "db"):
        run_in(cluster, name, f"echo {text} >/data/file")


def read_both(cluster: Cluster) -> list[str]:
    return [run_in(cluster, name, "cat /data/file") for name in ("web2", "db")]


def test_a_backup_in_a_file_has_the_volumes(cluster: Cluster) -> None:
    fill_two_claims(cluster)
    cluster.file.with_name("saved.age").unlink(missing_ok=True)
    assert "different moments" not in cluster.kfs("backup", "create", "saved.age", "--volumes", "--stop-pods").stderr
    write_both(cluster, "later")
    cluster.kfs("restore", "saved.age", "--claim=default/db", "--yes")
    assert read_both(cluster) == ["later", "saved"]
    cluster.kfs("restore", "saved.age", "--yes")
    assert read_both(cluster) == ["saved", "saved"]


def test_scheduled_backups_restore_a_claim_and_the_cluster(cluster: Cluster) -> None:
    cluster.write(backups=True)
    cluster.apply()
    fill_two_claims(cluster)
    cluster.ssh("master-1", "systemctl start kfs-backup")
    write_both(cluster, "later")
    cluster.kfs("restore", "--claim=default/files", "--yes")
    assert read_both(cluster) == ["saved", "later"]
    cluster.kfs("restore", "--yes")
    assert read_both(cluster) == ["saved", "saved"]
    assert "default/files" in cluster.kfs("check").stdout


@pytest.mark.timeout(3 * PARTITION_S)
def test_a_partition_of_15_minutes_adds_no_writer(cluster: Cluster) -> None:
    """The machine keeps its storage. The Deployment gets a new pod after five minutes, and upstream detaches after 11."""
    create_claim(cluster, "db", "ReadWriteOnce")
    create_user(cluster, "db", "db", script="while hostname >>/data/writers; do sleep 1; done")
    run_in(cluster, "db", "true")
    (first,) = list_pods(cluster, "db")
    log = f"cat /var/lib/k8sfromscratch/shared/{cluster.get('pvc/db')['spec']['volumeName']}/writers"
    with Faults(cluster.open_provider()).partition(first["spec"]["nodeName"]):
        let_pass(PARTITION_S)
        writers = cluster.ssh("master-1", log).split()
        assert {*writers} == {first["metadata"]["name"]} and len(writers) > PARTITION_S / 2
        (second,) = [pod for pod in list_pods(cluster, "db") if pod["metadata"]["uid"] != first["metadata"]["uid"]]
        assert second["status"]["phase"] == "Pending" and second["spec"]["nodeName"]
    names = [pod["metadata"]["name"] for pod in (first, second)]
    wait_until(lambda: names[1] in cluster.ssh("master-1", log), 300)
    assert cluster.ssh("master-1", f"{log} | uniq").split() == names
