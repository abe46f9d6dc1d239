"""Helpers that several tests share. Subject: clusters, backup."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.programs import conda
from tests.support.programs.ports import free_port
from tests.support.provisioner.clusters.fixtures import Cluster, Machines, run

PASSWORD, S3_SECRET = "p4ss/of the+database", "the-secret-of-the-bucket"


def start_pod(cluster: Cluster, name: str, seconds: int, node: str = "worker-1", **container: object) -> None:
    """The number of seconds identifies the pod's process."""
    container |= {
        "name": "main",
        "image": cluster.busybox,
        "imagePullPolicy": "Never",
        "command": ["sleep", str(seconds)],
    }
    spec = {"containers": [container], "nodeSelector": {"kubernetes.io/hostname": node}}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}}
    cluster.kubectl("create", "-f-", stdin=json.dumps(pod | {"spec": spec | {"terminationGracePeriodSeconds": 1}}))
    cluster.kubectl("wait", f"pod/{name}", "--for=jsonpath={.status.phase}=Running", "--timeout=300s")


def refuse(cluster: Cluster, *words: str) -> str:
    done = cluster.kfs(*words, status=1)
    return " ".join((done.stdout + done.stderr).split())


def write_inventory(cluster: Cluster, machines: Machines) -> None:
    """Writes a plain inventory of the same machines, with the same keys."""
    data = {
        "ssh_user": "root",
        "ssh_key": str(machines.key),
        "ssh_known_hosts_file": str(machines.known_hosts),
        "cluster_name": cluster.name,
        "backups": cluster.values.get("backups"),
    }
    groups = {group: [(each["address"], data) for each in cluster.values[group]] for group in ("masters", "workers")}
    cluster.file.with_name("inventory.py").write_text(
        "".join(f"{name} = {hosts!r}\n" for name, hosts in groups.items())
    )


@contextmanager
def serve_bucket(address: str, folder: Path) -> Iterator[str]:
    """Runs MinIO with the bucket `backups`, and yields its URL. Debian has no server for S3, but conda-forge has."""
    program = conda.install("minio", "minio-server") / "minio"
    (folder / "backups").mkdir(parents=True)
    variables = {"MINIO_ROOT_USER": "cluster", "MINIO_ROOT_PASSWORD": S3_SECRET, "MINIO_BROWSER": "off"}
    endpoint = f"{address}:{free_port()}"
    command = [program, "server", f"--address={endpoint}", f"--certs-dir={folder}.certs", folder]
    with subprocess.Popen(command, env=os.environ | variables | {"MINIO_UPDATE": "off"}) as server:
        try:
            words = ["--retry", "120", "--retry-delay", "1", "--retry-all-errors"]
            run(["curl", "-sf", "--noproxy", "*", *words, f"http://{endpoint}/minio/health/cluster"])
            yield f"http://{endpoint}"
        finally:
            server.terminate()
