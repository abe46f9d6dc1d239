"""One cluster is backed up, restored, taken over and reported on, with the commands of the guides.

The steps depend on each other, so they are parts of one test. It ends on other machines than it began on.
"""

import base64
import copy
import json
import re
import sys
import tarfile
import time
from collections.abc import Callable
from pathlib import Path

import yaml

from k8sfromscratch.provisioning.backups.decisions.restore import STEPS
from tests.support.provisioner.clusters.backup import (
    PASSWORD,
    S3_SECRET,
    refuse,
    serve_bucket,
    start_pod,
    write_inventory,
)
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, Machines, run
from tests.support.provisioner.clusters.guides import Guide

RESTORE = ("restore", "first.age", "--identity=backup.key", "--yes")
LEAK = "/etc/systemd/system/kfs-leak.service"
LEAKING_UNIT = """
[Service]
Type=oneshot
Environment=KFS_INPUTS=1
ExecStart=sh -c 'cd /etc/kubernetes; cat pki/sa.key admin.conf encryption.yaml /root/leak; base64 /root/leak; sleep 1'
"""
"""A component that logs secrets."""
KILLED_RESTORE = """
import os
from k8sfromscratch import tasks
from k8sfromscratch.provisioning.backups import restore

class Steps(tuple):
    def __iter__(self):
        for step in tuple.__iter__(self):
            yield step
            if step == os.environ["KILL_AFTER"]:
                os._exit(9)

restore.STEPS = Steps(restore.STEPS[:])
tasks.restore(file="first.age", identity="backup.key")
"""


def find_process(cluster: Cluster, seconds: int) -> str:
    return cluster.ssh("worker-1", f"pgrep -fx 'sleep {seconds}' || true")


def read_password(cluster: Cluster) -> str:
    return base64.b64decode(cluster.get("secret", "db")["data"]["password"]).decode()


def on_another_computer(cluster: Cluster, state: Path) -> Cluster:
    other = copy.copy(cluster)
    other.environment = cluster.environment | {"KFS_STATE_DIR": str(state)}
    other.directory = state / "clusters" / cluster.name
    other.kubeconfig = other.directory / "admin.kubeconfig"
    return other


def schedule_backups(cluster: Cluster, guide: Guide, machines: Machines, tmp_path: Path) -> None:
    folder, gateway = cluster.file.parent, machines.addresses["master-1"].rpartition(".")[0] + ".1"
    (folder / "s3-credentials").write_text(f"aws_access_key_id = cluster\naws_secret_access_key = {S3_SECRET}\n")
    setting = {"recipients": [(folder / "backup.pub").read_text().strip()], "keep": 2}
    cluster.write(backups=setting | {"schedule": "at noon"})
    assert "systemd does not understand 'at noon'" in refuse(cluster, "apply")

    with serve_bucket(gateway, tmp_path / "minio") as endpoint:
        s3 = {"endpoint": endpoint, "credentials_file": "s3-credentials"}
        cluster.write(backups=setting | {"destination": "s3://backups/shop", "s3": s3})
        cluster.apply()
        cluster.ssh("master-1", "for i in 1 2; do systemctl start kfs-backup; sleep 1; done")
        printed = guide.follow(cluster, "backup fetch")
        assert len(re.findall(r"_master-1\.tar\.gz\.age +[\d.]+ MiB", printed)) == 2, printed
        (fetched,) = folder.glob("*_master-1.tar.gz.age")
        report = json.loads(cluster.kfs("backup", "verify", fetched.name, "-ibackup.key", "--json").stdout)
        assert report["has_cluster_file"] and report["objects"]["secrets"] >= 1
        fetched.unlink()

    stored = "ls /var/backups/k8sfromscratch"
    cluster.write(backups=setting | {"schedule": "*:*:0/10"})
    cluster.apply()
    cluster.ssh("master-1", f"until {stored} | grep -q age; do sleep 1; done; systemctl stop kfs-backup.timer")
    cluster.write(backups=setting)
    cluster.apply()
    write_inventory(cluster, machines)


def list_secrets(cluster: Cluster) -> set[str]:
    """Returns all keys of the cluster, the tokens of its pods, and the values of its Secrets, in several spellings."""
    files = [path for path in (cluster.directory / "pki").rglob("*") if path.suffix in (".key", ".secret")]
    values = {path.read_text().strip() for path in files} | {PASSWORD, S3_SECRET}
    tokens = "find /var/lib/kubelet/pods -type f -name token -exec awk 1 {} +"
    values |= {token for node in ("master-1", "worker-1") for token in cluster.ssh(node, tokens).split()}
    assert len(files) > 10 and any(value.startswith("eyJ") for value in values)
    values |= {line for value in values for line in value.splitlines() if len(line) > 40}
    values.add(yaml.safe_load(cluster.kubeconfig.read_text())["users"][0]["user"]["client-key-data"])
    return values | {base64.b64encode(value.encode()).decode().rstrip("=")[:-1] for value in values}


def check_report(cluster: Cluster, guide: Guide, word: str, name: str, *, is_healthy: bool) -> None:
    secrets = list_secrets(cluster)
    cluster.ssh("master-1", "cat > /root/leak", stdin=f"begin of the leak {PASSWORD}\n")
    cluster.ssh("master-1", f"cat > {LEAK}; systemctl start kfs-leak; journalctl --sync", stdin=LEAKING_UNIT)
    guide.follow(cluster, word)
    cluster.ssh("master-1", f"rm {LEAK}; systemctl daemon-reload")
    with tarfile.open(cluster.file.with_name(name)) as tar:
        texts = {entry.name.partition("/")[2]: tar.extractfile(entry).read().decode() for entry in tar}
    assert [(file, secret) for file, text in texts.items() for secret in secrets if secret in text] == []
    assert "begin of the leak [removed]" in texts["master-1/logs/kfs-leak.service.log"]
    assert "ActiveState=active" in texts["worker-1/services.txt"] and texts["worker-1/logs/kubelet.service.log"]
    if is_healthy:
        assert (
            "the probe prints [removed]" in texts["objects/events.json"] and "worker-1" in texts["objects/nodes.json"]
        )
    else:
        assert "the apiserver does not respond" in texts["summary.txt"]


def take_over(cluster: Cluster, tmp_path: Path) -> None:
    guide = Guide("keys.md", __file__)
    second = on_another_computer(cluster, tmp_path / "second")
    assert "kfs cluster take-over" in refuse(second, "apply")
    printed = guide.follow(second, "kubectl get nodes")
    assert re.search(r"worker-1 +Ready", printed) and "(no changes)" in printed, printed
    for word in ("take-over --backup", "pyinfra"):
        third = on_another_computer(cluster, tmp_path / word.split()[0])
        guide.follow(third, word)
        assert read_password(third) == PASSWORD
    assert guide.remaining == []


def refuse_bad_restores(cluster: Cluster) -> None:
    started = "systemctl show --property=MainPID etcd kube-apiserver; ls /var/lib/etcd"
    before, whole = cluster.ssh("master-1", started), cluster.file.with_name("first.age").read_bytes()
    cluster.file.with_name("short.age").write_bytes(whole[:-100])
    assert "damaged" in refuse(cluster, "restore", "short.age", *RESTORE[2:])
    assert cluster.kfs(*RESTORE[:-1], status=3)
    cluster.ssh("master-3", "mkdir -p /var/lib/etcd && mount -t tmpfs -o size=1m full /var/lib/etcd")
    assert "master-3 has 1 MiB for etcd's data" in refuse(cluster, *RESTORE)
    cluster.ssh("master-3", "umount /var/lib/etcd")
    assert cluster.ssh("master-1", started) == before


def kill_restores(cluster: Cluster) -> None:
    cluster.file.with_name("killed.py").write_text(KILLED_RESTORE)
    for step in STEPS[:-1]:
        command = [sys.executable, "-m", "pyinfra", "-y", "inventory.py", "killed.py"]
        run(command, cwd=cluster.file.parent, env=cluster.environment | {"KILL_AFTER": step}, status=9)
    assert "a restore was interrupted" in refuse(cluster, "apply")


def check_restored(cluster: Cluster, pod: str, seconds: int) -> None:
    assert read_password(cluster) == PASSWORD
    start_pod(cluster, pod, seconds)
    cluster.ssh("worker-1", f"while pgrep -fx 'sleep {seconds - 1}'; do sleep 1; done")
    assert {each["metadata"]["name"] for each in cluster.get("pods")["items"]} == {"before", pod}


def create_cluster(cluster: Cluster, guide: Guide) -> None:
    began_s = time.monotonic()
    cluster.apply()
    print(f"created in {time.monotonic() - began_s:.1f} s")
    cluster.kubectl("create", "secret", "generic", "db", f"--from-literal=password={PASSWORD}")
    probe = {"exec": {"command": ["sh", "-c", "echo the probe prints $PASSWORD; false"]}}
    variable = {"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "db", "key": "password"}}}
    start_pod(cluster, "before", 90000, env=[variable], readinessProbe=probe)
    for word in ("keygen", "backup verify", "backup extract"):
        guide.follow(cluster, word)


def restore_on_the_same_machines(cluster: Cluster, guide: Guide) -> None:
    start_pod(cluster, "after", 90001)
    revision = cluster.get("pod", "after")["metadata"]["resourceVersion"]
    print(guide.follow(cluster, "cluster restore"))
    watched = cluster.kubectl("get", f"--raw=/api/v1/pods?watch=1&timeoutSeconds=60&resourceVersion={revision}")
    assert json.loads(watched)["object"]["code"] == 410
    check_restored(cluster, "second", 90002)
    assert cluster.ssh("master-1", "ls /var/lib/etcd/before-*/db/data.mdb")


def restore_on_three_masters(cluster: Cluster, machines: Machines) -> None:
    cluster.write(masters=[machines.listed(f"master-{number}") for number in (1, 2, 3)])
    refuse_bad_restores(cluster)
    write_inventory(cluster, machines)
    kill_restores(cluster)
    cluster.kfs(*RESTORE)
    check_restored(cluster, "third", 90003)


def restore_without_quorum_and_state(cluster: Cluster, machines: Machines, tmp_path: Path) -> None:
    """Another computer restores the survivor's data to a master with another name and address."""
    machines.power_off("master-2")
    cluster.ssh("master-3", "systemctl stop etcd")
    done = cluster.kfs("backup", "create", "last.age")
    assert "etcd has no quorum" in done.stdout + done.stderr
    other = on_another_computer(cluster, tmp_path / "last")
    other.write(masters=[machines.listed("master-3", name="new-master")])
    words = ("restore", "last.age", *RESTORE[2:])
    assert f"the earlier master {machines.addresses['master-1']} still serves" in refuse(other, *words)
    machines.power_off("master-1")
    other.kfs(*words)
    assert [node["metadata"]["name"] for node in other.get("nodes")["items"]] == ["new-master", "worker-1"]
    assert read_password(other) == PASSWORD and other.get("pod", "third")
    start_pod(other, "last", 90004)


def test_backup_takeover_report_and_restores(clusters: Clusters, tmp_path: Path, needs: Callable[..., None]) -> None:
    needs("curl")
    machines = clusters.boot(masters=3, workers=1)
    guide, report = Guide("backup.md", __file__), Guide("troubleshooting.md", __file__)
    cluster = clusters.own(machines, masters=[machines.listed("master-1")])
    create_cluster(cluster, guide)
    process = find_process(cluster, 90000)
    restore_on_the_same_machines(cluster, guide)
    schedule_backups(cluster, guide, machines, tmp_path)
    check_report(cluster, report, "support report", "report.tar.gz", is_healthy=True)
    take_over(cluster, tmp_path)
    guide.follow(cluster, "pyinfra")
    cluster.ssh("master-1", "systemctl stop kube-apiserver etcd")
    check_report(cluster, report, "pyinfra", "plain-report.tar.gz", is_healthy=False)
    cluster.apply()
    restore_on_three_masters(cluster, machines)
    restore_without_quorum_and_state(cluster, machines, tmp_path)
    assert find_process(cluster, 90000) == process, "a pod of the backup keeps running through all restores"
    assert guide.remaining == report.remaining == []
