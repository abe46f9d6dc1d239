"""The examples of start order and configuration history with real containers: in `kfs up --runtime native` and a lab."""

import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.native_runtime.images import ImageStore
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, write_archive
from k8sfromscratch.provisioning.paths import ROOT
from tests.support.provisioner.clusters.fixtures import Clusters, run
from tests.support.provisioner.clusters.waiting import wait_until
from tests.support.provisioner.lab.workloads import IMAGE
from tests.support.runtimes.busybox_image import make_busybox_layer

Run = Callable[..., str]
"""Runs kubectl or Helm, and returns the output."""

LOAD = "while true; do wget -q -O - http://web || echo failed; usleep 200000; done"


@contextmanager
def run_native(directory: Path) -> Iterator[tuple[list[str], str]]:
    """Runs `kfs up` in its own network namespace. Yields the words that enter it, and the kubeconfig."""
    write_archive(directory / "image.tar", IMAGE, [make_busybox_layer(directory)], ImageConfig())
    ImageStore(directory / "root").load_archive(directory / "image.tar")
    isolated = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
    up = (sys.executable, "-m", "k8sfromscratch.cli", "up", "--runtime=native", "--json", f"--root={directory}/root")
    with subprocess.Popen([*isolated, *up], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            yield ["nsenter", f"--net=/proc/{process.pid}/ns/net"], json.loads(process.stdout.readline())["kubeconfig"]
        finally:
            process.terminate()


@pytest.fixture(scope="module", params=["kfs-up", "lab"])
def target(
    request: pytest.FixtureRequest,
    clusters: Clusters,
    tmp_path_factory: pytest.TempPathFactory,
    needs: Callable[..., None],
) -> Iterator[tuple[list[str], str]]:
    needs("kubectl", "helm", "unshare", "nsenter", "iptables", "busybox")
    if request.param == "lab":
        cluster = clusters.lab()
        cluster.apply()
        yield [], str(cluster.kubeconfig)
    else:
        with run_native(tmp_path_factory.mktemp("native")) as running:
            yield running


@pytest.fixture
def client(target: tuple[list[str], str], request: pytest.FixtureRequest) -> Iterator[Run]:
    """Runs its commands in a new namespace."""
    (enter, kubeconfig), namespace = target, request.node.originalname.replace("_", "-")[:40].rstrip("-")

    def run_client(program: str, *words: str) -> str:
        return run([*enter, program, f"--kubeconfig={kubeconfig}", f"--namespace={namespace}", *words]).stdout

    run_client("kubectl", "create", "namespace", namespace)
    yield run_client
    run_client("kubectl", "delete", "namespace", namespace, "--wait=false")


def list_pods(client: Run, *words: str) -> list[dict[str, Any]]:
    return json.loads(client("kubectl", "get", "pods", "--output=json", *words))["items"]


def count_restarts(pod: dict[str, Any]) -> int:
    return sum(status["restartCount"] for status in pod["status"].get("containerStatuses", ()))


def test_a_chart_starts_in_order_without_a_restart(client: Run) -> None:
    client("kubectl", "rollout", "status", "deployment", "--namespace=kube-system", "--timeout=300s")  # DNS
    client("helm", "install", "shop", str(ROOT / "examples/start_order"), "--wait", "--timeout=300s")
    pods = list_pods(client)
    assert [count_restarts(pod) for pod in pods] == [0] * 4
    assert client("kubectl", "exec", "deployment/web", "--", "wget", "-qO-", "http://127.0.0.1:8080") == "books\n"


def test_a_bad_value_loses_no_request_and_is_undone(client: Run) -> None:
    def wait_for_rollout() -> None:
        client("kubectl", "rollout", "status", "deployment/web", "--timeout=300s")

    def read_answers() -> list[str]:
        return client("kubectl", "logs", "load").split()

    def wait_for_answers(text: str) -> None:
        count = len(read_answers())
        wait_until(lambda: read_answers()[count:][-20:] == [text] * 20)

    def change(**values: str) -> None:
        client("kubectl", "patch", "configmap/web", f"--patch={json.dumps({'data': values})}")

    client("kubectl", "apply", f"--filename={ROOT}/examples/config_history/web.yaml")
    wait_for_rollout()
    image = (f"--image={IMAGE}", "--image-pull-policy=Never")
    client(
        "kubectl", "run", "load", *image, "--", "sh", "-c", f"until wget -q http://web -O -; do :; done 2>&-; {LOAD}"
    )
    client("kubectl", "wait", "pod/load", "--for=condition=Ready", "--timeout=300s")
    wait_for_answers("hello")

    change(PORT="eighty", GREETING="bad")
    wait_until(lambda: any(map(count_restarts, list_pods(client))))
    good = [pod["metadata"]["name"] for pod in list_pods(client, "--selector=app=web") if not count_restarts(pod)]
    assert len(good) == 3
    client("kubectl", "delete", "pod", good[0])  # its replacement starts with the old values
    wait_until(lambda: client("kubectl", "get", "deployment/web", "--output=jsonpath={.status.readyReplicas}") == "3")
    client("kubectl", "rollout", "undo", "deployment/web")
    wait_for_rollout()
    wait_for_answers("hello")

    change(PORT="8080", GREETING="salut")
    wait_for_answers("salut")
    wait_for_rollout()
    client("kubectl", "rollout", "undo", "deployment/web")
    wait_for_rollout()
    wait_for_answers("hello")
    answers = read_answers()
    print(f"{len(answers)} requests")
    assert set(answers) == {"hello", "salut"}
