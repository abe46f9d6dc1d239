"""The control plane in one process, with upstream's etcd and kubectl."""

import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import orjson
import pytest

from k8sfromscratch.components.pki.app import ensure
from tests.support.checks.metric_series import check_series
from tests.support.cluster.embedded.one_process import SPEC, USERS, write_kubeconfig
from tests.support.programs.etcd_cluster import until
from tests.support.programs.etcd_process import EtcdProcess
from tests.support.programs.ports import free_port

WITHIN_S = 120
RETRY_SOON = "--leader-elect-retry-period=500ms"
"""The leases keep their usual duration, because a part would lose a shorter one on a busy machine."""


class Running:
    """A control plane in one process."""

    def __init__(self, directory: Path, etcd: EtcdProcess) -> None:
        self.port, self.manager_port, self.scheduler_port = free_port(), free_port(), free_port()
        self.log = directory / "log"
        self.admin, manager, scheduler = (write_kubeconfig(directory, name, self.port) for name in USERS)
        command = [
            sys.executable,
            "-m",
            "k8sfromscratch.embedded.control_plane",
            "kube-apiserver",
            f"--etcd-servers=http://{etcd.endpoint}",
            "--bind-address=127.0.0.1",
            f"--secure-port={self.port}",
            f"--tls-cert-file={directory / 'apiserver.crt'}",
            f"--tls-private-key-file={directory / 'apiserver.key'}",
            f"--client-ca-file={directory / 'ca.crt'}",
            "--service-account-issuer=https://issuer.example",
            f"--service-account-key-file={directory / 'sa.pub'}",
            f"--service-account-signing-key-file={directory / 'sa.key'}",
            "--authorization-mode=Node,RBAC",
            "kube-controller-manager",
            f"--kubeconfig={manager}",
            f"--secure-port={self.manager_port}",
            "--use-service-account-credentials",
            RETRY_SOON,
            "kube-scheduler",
            f"--kubeconfig={scheduler}",
            f"--secure-port={self.scheduler_port}",
            RETRY_SOON,
        ]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def kubectl(self, *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        environment = {**os.environ, "KUBECONFIG": str(self.admin)}
        return subprocess.run(
            ["kubectl", *words], env=environment, input=stdin, text=True, capture_output=True, timeout=WITHIN_S
        )

    def get(self, *words: str) -> Any:
        done = self.kubectl("get", "-o", "json", *words)
        return orjson.loads(done.stdout) if done.returncode == 0 else {}

    def until(self, condition: Callable[[], Any], what: str) -> Any:
        """Returns the first result of `condition` that is true. Raises AssertionError with the log of the process."""
        try:
            return until(condition, what)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log.read_text()[-4000:]}") from None


@pytest.fixture(scope="module")
def control_plane(tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]) -> Iterator[Running]:
    needs("etcd", "kubectl")
    directory = tmp_path_factory.mktemp("control-plane")
    ensure(directory, SPEC, datetime.now(UTC))
    with EtcdProcess(directory / "etcd", upstream=True) as etcd:
        running = Running(directory, etcd)
        try:
            running.until(lambda: running.kubectl("get", "--raw", "/readyz").stdout == "ok", "the apiserver is ready")
            yield running
        finally:
            running.process.terminate()
            running.process.wait(WITHIN_S)
        assert running.process.returncode == 0, running.log.read_text()[-4000:]


def holder(control_plane: Running, name: str) -> str:
    return str(control_plane.get("lease", "-n", "kube-system", name).get("spec", {}).get("holderIdentity") or "")


@pytest.fixture(scope="module")
def node(control_plane: Running) -> None:
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "n1"},
        "status": {"allocatable": {"cpu": "8", "memory": "8Gi", "pods": "110"}},
    }
    assert control_plane.kubectl("create", "-f", "-", stdin=orjson.dumps(node).decode()).returncode == 0


@pytest.mark.usefixtures("node")
def test_the_parts_work_together(control_plane: Running) -> None:
    # The node has no kubelet, so it gets taints. All pods must tolerate them from the start.
    tolerate = {"spec": {"replicas": 3, "template": {"spec": {"tolerations": [{"operator": "Exists"}]}}}}
    assert control_plane.kubectl("create", "deployment", "web", "--image=web", "--replicas=0").returncode == 0
    assert control_plane.kubectl("patch", "deployment", "web", "-p", orjson.dumps(tolerate).decode()).returncode == 0

    def bound() -> int:
        pods = control_plane.get("pods", "-l", "app=web").get("items", [])
        return sum(pod["spec"].get("nodeName") == "n1" for pod in pods)

    control_plane.until(lambda: bound() >= 3, "the scheduler binds the pods of the Deployment")


def test_each_part_has_its_own_identity_lease_and_port(control_plane: Running) -> None:
    control_plane.until(lambda: holder(control_plane, "kube-scheduler"), "the scheduler leads")
    control_plane.until(lambda: holder(control_plane, "kube-controller-manager"), "the controller manager leads")
    for port in (control_plane.manager_port, control_plane.scheduler_port):
        health = ["curl", "-sk", f"https://127.0.0.1:{port}/healthz"]
        control_plane.until(
            lambda health=health: subprocess.run(health, capture_output=True, text=True).stdout == "ok", "/healthz"
        )
    # A controller gets its service account with its first request.
    assert control_plane.kubectl("create", "deployment", "idle", "--image=idle", "--replicas=0").returncode == 0
    created = control_plane.until(
        lambda: control_plane.get("serviceaccounts", "-n", "kube-system", "deployment-controller"), "service accounts"
    )
    assert created["metadata"]["name"] == "deployment-controller"


@pytest.mark.usefixtures("node")
def test_each_part_has_the_series_of_published_alerts_and_dashboards(control_plane: Running) -> None:
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "measured"},
        "spec": {"containers": [{"name": "c", "image": "c"}], "tolerations": [{"operator": "Exists"}]},
    }
    control_plane.until(lambda: control_plane.get("serviceaccount", "default"), "the service account of the pod")
    assert control_plane.kubectl("create", "-f", "-", stdin=orjson.dumps(pod).decode()).returncode == 0
    control_plane.until(lambda: control_plane.get("pod", "measured")["spec"].get("nodeName"), "the pod has a node")
    control_plane.kubectl("create", "clusterrole", "scraper", "--verb=get", "--non-resource-url=/metrics")
    control_plane.kubectl(
        "create", "clusterrolebinding", "scraper", "--clusterrole=scraper", "--serviceaccount=default:default"
    )
    token = control_plane.kubectl("create", "token", "default").stdout
    for job, port in (
        ("kube-apiserver", control_plane.port),
        ("kube-controller-manager", control_plane.manager_port),
        ("kube-scheduler", control_plane.scheduler_port),
    ):
        command = ["curl", "-sk", "--header", f"Authorization: Bearer {token}", f"https://127.0.0.1:{port}/metrics"]
        text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        assert check_series(job, text) == {}, job


def test_a_failed_part_starts_again_while_the_api_serves(control_plane: Running) -> None:
    first = control_plane.until(lambda: holder(control_plane, "kube-scheduler"), "the scheduler leads")
    stolen = '{"spec": {"holderIdentity": "another"}}'
    control_plane.kubectl("patch", "lease", "-n", "kube-system", "kube-scheduler", "--type=merge", "-p", stolen)
    failure = re.compile(r"kube-scheduler has failed and starts again")
    control_plane.until(lambda: failure.search(control_plane.log.read_text()), "the scheduler notices")
    assert control_plane.kubectl("get", "--raw", "/readyz").stdout == "ok"
    control_plane.until(lambda: holder(control_plane, "kube-scheduler") not in ("", "another", first), "a new leader")
