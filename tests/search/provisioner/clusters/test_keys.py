"""Certificates renew themselves, and `kfs cluster rotate` replaces all keys under load.

The cluster has three masters. On a small host, set LAB_MASTERS=1.
"""

import base64
import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.load import under_load
from tests.support.provisioner.clusters.waiting import wait_until

MASTERS = [f"master-{number + 1}" for number in range(int(os.environ.get("LAB_MASTERS", "3")))]
UNITS = "etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy flanneld"
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
LIFETIME_S = 360
SECRETS = """
apiVersion: v1
kind: Secret
metadata: {name: password}
stringData: {a: kept}
---
apiVersion: v1
kind: Secret
metadata: {name: token, annotations: {kubernetes.io/service-account.name: default}}
type: kubernetes.io/service-account-token
"""


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    created = clusters.own(clusters.boot(masters=len(MASTERS), workers=1))
    created.apply()
    return created


def read_step(cluster: Cluster) -> int:
    return json.loads((cluster.directory / "pki" / "state.json").read_text())["step"]


def rotate_until(cluster: Cluster, has_happened: Callable[[], bool], log: Path) -> None:
    """Kills the command with SIGKILL as soon as the event has happened."""
    command, cwd = cluster.build_command("rotate", "--yes"), cluster.file.parent
    with (
        log.open("a") as output,
        subprocess.Popen(
            command, cwd=cwd, env=cluster.environment, stdout=output, stderr=output, start_new_session=True
        ) as process,
    ):
        try:
            wait_until(lambda: process.poll() is not None or has_happened(), timeout_s=1800)
            assert has_happened(), log.read_text()
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def is_accepted(cluster: Cluster, token: str) -> bool:
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    answer = cluster.kubectl("create", "--validate=false", "--filename=-", "--output=json", stdin=json.dumps(review))
    return bool(json.loads(answer)["status"].get("authenticated"))


def read_secret(cluster: Cluster, name: str, key: str) -> str:
    return base64.b64decode(cluster.get("secret", name)["data"][key]).decode()


def check_new_service(cluster: Cluster, name: str) -> None:
    """A new name resolves only if the pods of DNS can read the API. `exec` needs the kubelet's certificates."""
    cluster.kubectl("create", "service", "clusterip", name, "--tcp=80")
    lookup = f"for n in $(seq 60); do nslookup {name}.default.svc.cluster.local && exit; sleep 2; done; exit 1"
    cluster.kubectl("exec", "deployment/web", "--", "sh", "-c", lookup)


def list_containers(cluster: Cluster) -> list[str]:
    pods = cluster.get("pods", "--all-namespaces")["items"]
    return sorted(each.get("containerID", "") for pod in pods for each in pod["status"].get("containerStatuses", ()))


def test_all_keys_are_replaced_under_load_although_the_command_is_killed(cluster: Cluster, tmp_path: Path) -> None:
    keys, first_step, log = cluster.directory / "pki", read_step(cluster), tmp_path / "rotate.log"
    old = Path(shutil.copytree(keys, tmp_path / "old"))
    old_kubeconfig = shutil.copy(cluster.kubeconfig, tmp_path)
    cluster.kubectl("apply", "--filename=-", stdin=SECRETS)
    assert "--yes" in cluster.kfs("rotate", status=3).stderr and read_step(cluster) == first_step
    with under_load(cluster, "worker-1") as load:
        containers, old_token = list_containers(cluster), read_secret(cluster, "token", "token")
        assert is_accepted(cluster, old_token)
        for step in (1, 2):
            rotate_until(cluster, lambda step=step: read_step(cluster) == first_step + step, log)  # type: ignore[misc]
        # The next stage is `switch`. A machine that missed it would be locked out later.
        (worker,) = cluster.values["workers"]
        cluster.write(workers=[worker | {"ssh": {"port": 1}}])
        assert "worker-1" in cluster.kfs("rotate", status=1).stderr and read_step(cluster) == first_step + 2
        cluster.write(workers=[worker])
        started = "systemctl show --property=InvocationID kube-apiserver"
        before = cluster.ssh("master-1", started)
        rotate_until(cluster, lambda: cluster.ssh("master-1", started) != before, log)
        rotate_until(cluster, lambda: read_step(cluster) == first_step + 3, log)
        assert json.loads(cluster.kfs("rotate", "--json").stdout)["stage"] is None
        period = load.take()
    print(period)
    assert period.requests > 0 and period.failed_requests == [] and load.list_lost_writes() == []
    assert list_containers(cluster) == containers

    archived = {file.read_bytes() for file in (keys / "retired").rglob("*") if file.is_file()}
    for file in [*old.rglob("*.key"), old / "encryption.secret"]:
        if "retired" not in file.parts:
            assert file.read_bytes() in archived and (keys / file.relative_to(old)).read_bytes() != file.read_bytes()
    assert read_secret(cluster, "password", "a") == "kept"
    assert (old / "encryption.secret").read_text() not in cluster.ssh("master-1", "cat /etc/kubernetes/encryption.yaml")
    assert not is_accepted(cluster, old_token) and is_accepted(cluster, read_secret(cluster, "token", "token"))
    assert is_accepted(cluster, cluster.kubectl("exec", "deployment/web", "--", "cat", f"{ACCOUNT}/token"))
    cluster.kubectl(f"--kubeconfig={old_kubeconfig}", "get", "nodes", status=1)
    for directory, status in ((keys, 0), (old, 1)):
        pair = [f"--{flag}={directory}/apiserver-etcd-client.{end}" for flag, end in (("cert", "crt"), ("key", "key"))]
        server = f"--endpoints=https://{cluster.values['masters'][0]['address']}:2379"
        run(["etcdctl", server, f"--cacert={keys}/etcd/ca.crt", *pair, "member", "list"], status=status)
    check_new_service(cluster, "rotated")
    assert cluster.ssh("worker-1", "ls /etc/kubernetes/keys.json /etc/kubernetes/pki/*ca.key", status=2) == ""

    # A second administrator has missed the rotation.
    newest = (keys / "ca.key").read_text()
    shutil.rmtree(keys)
    shutil.copytree(old, keys)
    installed = f"{started} && sha256sum /etc/kubernetes/keys.json /etc/kubernetes/pki/*.*"
    before = cluster.ssh("master-1", installed)
    cluster.apply()
    assert cluster.ssh("master-1", installed) == before and (keys / "ca.key").read_text() == newest


def test_certificates_renew_themselves(cluster: Cluster) -> None:
    def list_processes() -> list[str]:
        return [cluster.ssh(name, f"systemctl show --property=InvocationID {UNITS}") for name in (*MASTERS, "worker-1")]

    processes = list_processes()
    try:
        with under_load(cluster, "worker-1") as load:
            cluster.write(certificate_lifetime_hours=LIFETIME_S / 3600)
            cluster.apply()
            expired_s = time.monotonic() + LIFETIME_S + 60
            wait_until(lambda: time.monotonic() > expired_s, timeout_s=2 * LIFETIME_S)
            assert load.take().failed_requests == []
        cluster.kubectl("get", "nodes", status=1)
        cluster.kfs("kubeconfig", "--path")
        cluster.kubectl("rollout", "restart", "deployment/web")
        cluster.kubectl("rollout", "status", "deployment/web", "--timeout=90s")
        cluster.kubectl("top", "nodes")
        check_new_service(cluster, "renewed")
        shown = run([*cluster.build_command()[:-1], "status", f"--kubeconfig={cluster.kubeconfig}"], status=None).stdout
        assert "warning: the certificate worker-1: " in shown and "expired" not in shown
        assert list_processes() == processes
        # With this lifetime, a certificate is often due while the deployment runs. It may then write a fresh one.
        cluster.apply()
        assert list_processes() == processes
    finally:
        cluster.write(certificate_lifetime_hours=None)
        cluster.apply()
