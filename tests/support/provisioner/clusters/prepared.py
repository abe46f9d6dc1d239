"""A cluster with a StatefulSet's data, and the restores of its snapshot. The tests of each provider use them."""

import copy
import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.support.provisioner.clusters.fixtures import Cluster
from tests.support.provisioner.lab.volumes import database

SNAPSHOT = "prepared"


def in_database(cluster: Cluster, command: str) -> str:
    """Runs a command in the pod as soon as it is ready. A pod that was only ready before the snapshot would fail."""
    cluster.kubectl("wait", "pod/db-0", "--for=create", "--timeout=300s")
    cluster.kubectl("wait", "pod/db-0", "--for=condition=Ready", "--timeout=300s")
    return cluster.kubectl("exec", "db-0", "--", "sh", "-c", command).strip()


def prepare(cluster: Cluster) -> None:
    manifest = database("db")
    manifest["spec"]["replicas"] = 1
    cluster.kubectl("apply", "--filename=-", stdin=json.dumps(manifest))
    cluster.kubectl("create", "secret", "generic", "password", "--from-literal=word=saved")
    in_database(cluster, "echo saved >/data/value")
    cluster.kfs("ssh", "master-1", "echo 192.0.2.7 saved.example >>/etc/hosts")


def prepare_and_save(cluster: Cluster) -> None:
    """Afterwards, the cluster differs from its snapshot."""
    prepare(cluster)
    cluster.kfs("snapshot", "save", SNAPSHOT, "--yes")
    change(cluster)


def change(cluster: Cluster) -> None:
    assert in_database(cluster, "cat /data/value; echo changed >/data/value") == "saved"
    cluster.kubectl("delete", "secret", "password")
    cluster.kubectl("create", "configmap", "later")


def check_saved_state(cluster: Cluster) -> None:
    """Also changes the volume, which must not change the snapshot."""
    assert in_database(cluster, "cat /data/value; echo changed >/data/value") == "saved"
    assert "192.0.2.7" in cluster.kfs("ssh", f"--name={cluster.name}", "master-1", "getent hosts saved.example").stdout
    assert cluster.get("secret", "password")["data"] == {"word": "c2F2ZWQ="}
    assert cluster.kubectl("get", "configmap", "later", "--ignore-not-found") == ""
    assert "10.96.0.1" in in_database(cluster, "nslookup -type=a kubernetes.default.svc.cluster.local").split()


def restore_in_place(cluster: Cluster) -> None:
    assert "add --yes" in cluster.kfs("snapshot", "restore", SNAPSHOT, status=3).stderr
    assert in_database(cluster, "cat /data/value") == "changed"
    print(cluster.kfs("snapshot", "restore", SNAPSHOT, "--yes").stdout)
    check_saved_state(cluster)


def restore_after_destroy(cluster: Cluster) -> None:
    cluster.kfs("destroy", "--yes")
    assert [row["name"] for row in json.loads(cluster.kfs("snapshot", "list", "--json").stdout)] == [SNAPSHOT]
    print(cluster.kfs("snapshot", "restore", SNAPSHOT).stdout)
    check_saved_state(cluster)
    changes = cluster.apply()["changes"]
    assert changes == [], changes


def export_and_remove(cluster: Cluster, directory: Path) -> Path:
    file = directory / "prepared.snapshot"
    print(cluster.kfs("snapshot", "export", SNAPSHOT, str(file)).stdout)
    assert file.stat().st_mode & 0o077 == 0
    cluster.kfs("destroy", "--yes")
    cluster.kfs("snapshot", "delete", SNAPSHOT, "--yes")
    assert json.loads(cluster.kfs("snapshot", "list", "--json").stdout) == []
    return file


@contextmanager
def restored_elsewhere(cluster: Cluster, file: Path, variables: Mapping[str, str]) -> Iterator[Cluster]:
    """Restores the file under another name, in its directory. State directory and cache are empty there."""
    other = copy.copy(cluster)
    other.name, other.file = f"{cluster.name[:-2]}x", file.with_name("cluster.yaml")
    other.directory = file.parent / "state" / "clusters" / other.name
    other.kubeconfig = other.directory / "admin.kubeconfig"
    directories = {"KFS_STATE_DIR": file.parent / "state", "KFS_CACHE_DIR": file.parent / "cache"}
    other.environment = {**cluster.environment, **variables, **{k: os.fspath(v) for k, v in directories.items()}}
    try:
        print(other.kfs("snapshot", "restore", file.name, f"--name={other.name}").stdout)
        assert other.kubectl("config", "current-context").strip() == f"kubernetes-admin@{other.name}"
        yield other
    finally:
        other.kfs("destroy", "--yes", f"--name={other.name}", status=None)
        other.kfs("snapshot", "delete", SNAPSHOT, "--yes", f"--name={other.name}", status=None)
        file.unlink()
