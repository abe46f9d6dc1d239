"""`kfs logs` merges the logs of pods, filters them, and continues after restarts."""

import asyncio
import re
import subprocess
import sys
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Any

import pytest

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.cli.main import main
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import client_from_kubeconfig
from k8sfromscratch.components.log_collector.decisions.log_lines import Line
from k8sfromscratch.embedded.python_api import AsyncCluster, BlockingCluster
from k8sfromscratch.tools.inspection import log_sources

NAMESPACE = "printed"
LOGS = "k8sfromscratch.io/simulated-logs"


def pod(name: str, logs: str, **annotations: str) -> dict:
    labels, settings = (
        {"app": name.partition("-")[0]},
        {f"k8sfromscratch.io/simulated-{k}": v for k, v in annotations.items()},
    )
    metadata = {"name": name, "labels": labels, "annotations": {LOGS: logs, **settings}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {"containers": [{"name": "c", "image": "i"}]},
    }


def create_pods(cluster: BlockingCluster, namespace: str) -> None:
    wanted = [pod("web-0", "started\nGET /a 200"), pod("web-1", "started\nGET /b 500")]
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    cluster.apply(wanted, namespace=namespace)
    for each in wanted:
        cluster.wait_for(f"pod/{each['metadata']['name']}", "Ready", namespace=namespace)


@pytest.fixture(scope="module")
def pods(cluster: BlockingCluster) -> BlockingCluster:
    create_pods(cluster, NAMESPACE)
    cluster.apply(pod("db-0", "ready"), namespace=NAMESPACE)
    cluster.wait_for("pod/db-0", "Ready", namespace=NAMESPACE)
    return cluster


def read(cluster: BlockingCluster, capsys: pytest.CaptureFixture[str], *options: str) -> tuple[int, list[str], str]:
    code = main(["logs", f"--kubeconfig={cluster.kubeconfig}", "-n", NAMESPACE, *options])
    printed = capsys.readouterr()
    return code, printed.out.splitlines(), printed.err


def test_lines_have_their_source_and_can_be_filtered(pods: BlockingCluster, capsys: pytest.CaptureFixture[str]) -> None:
    code, lines, _ = read(pods, capsys)
    assert code == 0 and sorted(lines) == [
        "db-0/c  ready",
        "web-0/c  GET /a 200",
        "web-0/c  started",
        "web-1/c  GET /b 500",
        "web-1/c  started",
    ]
    assert read(pods, capsys, "-l", "app=web", "--grep", " 500$") == (0, ["web-1/c  GET /b 500"], "")
    assert read(pods, capsys, "web-0", "--tail=1") == (0, ["web-0/c  GET /a 200"], "")
    assert read(pods, capsys, "web-0", "--tail=-1")[1] == ["web-0/c  started", "web-0/c  GET /a 200"]
    assert read(pods, capsys, "-A", "-l", "app=db")[1] == [f"{NAMESPACE}/db-0/c  ready"]
    ((line,),) = [read(pods, capsys, "pod/db-0", "--timestamps", "--since=1h")[1]]
    assert re.fullmatch(r"20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d\.000Z db-0/c  ready", line)


def test_the_pods_of_a_service(pods: BlockingCluster, capsys: pytest.CaptureFixture[str]) -> None:
    ports = [{"port": 80}]
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}}
    pods.apply({**service, "spec": {"selector": {"app": "db"}, "ports": ports}}, namespace=NAMESPACE)
    assert read(pods, capsys, "service/db")[1] == ["db-0/c  ready"]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--grep", "no such text"], ""),
        (["--grep", "("], "kfs: --grep '(': error parsing regexp: missing closing ): `(`\n"),
        (["-l", "app=none"], "kfs: no pod matches: check the namespace and the labels\n"),
        (["--since", "noon"], "kfs: --since 'noon' is no time: write a duration such as 5m, or a time such as"),
        (["web"], 'kfs: there is no pod "web" in the namespace printed; name other objects with their type'),
        (["web-0", "-c", "d"], 'kfs: no container has the name "d"; the pods have c\n'),
        (["--node=all"], "kfs: simulated nodes have no journals: "),
        (["--node=node-1", "--unit=kubelet"], "kfs: simulated nodes have no journals: "),
        (["node/node-1"], "kfs: node/node-1 selects no pods: name a pod, a workload or a Service\n"),
    ],
)
def test_the_exit_code_reports_errors_and_missing_lines(
    pods: BlockingCluster, capsys: pytest.CaptureFixture[str], options: list[str], message: str
) -> None:
    code, lines, errors = read(pods, capsys, *options)
    assert (code, lines) == (1, []) and errors.startswith(message) and bool(errors) == bool(message)


def test_a_wrong_name_beside_a_right_one_is_reported(pods: BlockingCluster, capsys: pytest.CaptureFixture[str]) -> None:
    code, lines, errors = read(pods, capsys, "db-0", "db-1")
    assert (code, lines) == (1, ["db-0/c  ready"]) and errors.startswith('kfs: there is no pod "db-1"')


def test_a_pod_that_cannot_start_is_reported(pods: BlockingCluster, capsys: pytest.CaptureFixture[str]) -> None:
    waiting = pod("waiting-0", "never")
    waiting["spec"]["nodeSelector"] = {"no": "node"}
    pods.apply(waiting, namespace=NAMESPACE)
    expected = (
        f"kfs: no container has started yet: `kfs why pod/waiting-0 --namespace={NAMESPACE}` explains the reason\n"
    )
    assert read(pods, capsys, "-l", "app=waiting") == (1, [], expected)
    pods.delete("pod/waiting-0", namespace=NAMESPACE)


@pytest.mark.parametrize(
    ("runtime", "units"), [("docker", ["kubelet", "cri-dockerd", "docker"]), ("containerd", ["kubelet", "containerd"])]
)
def test_the_default_journals_follow_the_runtime(
    cluster: BlockingCluster,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    runtime: str,
    units: list[str],
) -> None:
    queried = []

    async def stream_lines(_client: Client, _path: str, *, query: Any) -> AsyncGenerator[bytes]:
        queried.append(dict(query)["query"])
        yield b"-- No entries --"

    get = Client.get

    async def get_node(client: Client, resource: Any, name: str, *rest: Any, **options: Any) -> dict:
        if name != "real":
            return await get(client, resource, name, *rest, **options)
        return {"status": {"nodeInfo": {"containerRuntimeVersion": f"{runtime}://1"}}}

    monkeypatch.setattr(Client, "stream_lines", stream_lines)
    monkeypatch.setattr(Client, "get", get_node)
    assert (read(cluster, capsys, "--node=real")[0], queried) == (0, units)


def test_following_shows_new_lines_new_pods_and_restarts(cluster: BlockingCluster) -> None:
    namespace = "followed"
    create_pods(cluster, namespace)
    command = [sys.executable, "-m", "k8sfromscratch.cli", "logs", "-f", "-n", namespace, "-l", "app in (web, new)"]
    with subprocess.Popen(
        [*command, f"--kubeconfig={cluster.kubeconfig}"], stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout is not None
        lines = iter(process.stdout)
        try:
            assert {next(lines) for _ in range(4)} >= {"web-0/c  GET /a 200\n", "web-1/c  GET /b 500\n"}
            cluster.apply(pod("web-0", "started\nGET /a 200\nGET /c 200"), namespace=namespace)
            assert next(lines) == "web-0/c  GET /c 200\n"
            restarted = pod("new-0", "run", **{"exit-code": "1", "run-s": "1", "failures": "1"})
            cluster.apply(restarted, namespace=namespace)
            assert [next(lines) for _ in range(2)] == ["new-0/c  run\n"] * 2  # before and after its restart
            # A StatefulSet also replaces a pod by one of the same name.
            cluster.delete("pod/new-0", namespace=namespace)
            cluster.wait_for("pod/new-0", "deleted", namespace=namespace)
            cluster.apply(pod("new-0", "replaced"), namespace=namespace)
            assert next(lines) == "new-0/c  replaced\n"
            cluster.apply(pod("new-0", "replaced\nlast"), namespace=namespace)
            assert next(lines) == "new-0/c  last\n"
        finally:
            process.terminate()


def test_a_simulated_log_continues_after_its_earlier_lines_were_changed(cluster: BlockingCluster) -> None:
    cluster.apply(pod("changed", "a"))
    cluster.wait_for("pod/changed", "Ready")

    async def follow(inner: AsyncCluster) -> list[bytes]:
        client = client_from_kubeconfig(inner.kubeconfig)
        log = client.stream_lines(PODS.path("default", "changed", "log"), query=[("follow", "true")])
        try:
            first = await anext(log)
            await inner.apply(pod("changed", "a longer line\nb"))
            return [first, await anext(log)]
        finally:
            await log.aclose()
            await client.close()

    assert cluster.call(follow) == [b"a", b"b"]


class RestartedKubelet(Client):
    """The apiserver's answers while a kubelet starts: first it knows no pods, then it has a previous run and a new one."""

    def __init__(self) -> None:
        self._requests = 0

    async def get(self, *_: Any, **__: Any) -> dict:
        self._requests += 1
        if self._requests == 3:
            raise NotFound("the pod was deleted")
        return {"metadata": {"uid": "1"}, "status": {"containerStatuses": [{"name": "c", "restartCount": 1}]}}

    async def stream_lines(self, path: str, *, query: Any = ()) -> AsyncGenerator[bytes]:
        if self._requests == 1:
            raise NotFound('pod "default/web" does not exist on this node')
        yield b"2026-12-24T00:00:00Z old" if ("previous", "true") in query else b"2026-12-24T00:00:01Z new"


def test_a_kubelet_that_does_not_know_its_pods_yet_does_not_end_a_log(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_sources, "RETRY_S", 0)
    source = log_sources.ContainerLog(RestartedKubelet(), "default", "web", "1", "c", "web/c")

    async def follow() -> list[str]:
        return [line.text async for line in source.follow()]

    assert asyncio.run(follow()) == ["old", "new"]


class LateStatus(Client):
    """The kubelet has the lines `previous` and `current`, each at its second. The pod's status has no restart yet."""

    def __init__(self, previous: list[int], current: list[int]) -> None:
        self.previous = previous
        self.current = current

    async def get(self, *_: Any, **__: Any) -> dict:
        status = {"phase": "Failed", "containerStatuses": [{"name": "c", "restartCount": 0}]}
        return {"metadata": {"uid": "1"}, "status": status}

    async def stream_lines(self, path: str, *, query: Any = ()) -> AsyncGenerator[bytes]:
        for second in self.previous if ("previous", "true") in query else self.current:
            time = f"2026-12-24T00:00:{second:02}Z"
            if time >= dict(query).get("sinceTime", ""):
                yield f"{time} {second}".encode()


async def collect(lines: AsyncIterator[Line]) -> list[int]:
    return [int(line.text) async for line in lines]


@pytest.mark.parametrize(
    ("previous", "tail_lines", "expected"),
    [
        pytest.param([1, 2], None, [1, 2, 10, 20], id="restarted before the request"),
        pytest.param([10, 20], None, [10, 20], id="restarted during the request"),
        pytest.param([1, 2], 5, [10, 20], id="only the last lines"),
    ],
)
def test_a_restart_that_the_status_lacks_keeps_the_order(
    previous: list[int], tail_lines: int | None, expected: list[int]
) -> None:
    source = log_sources.ContainerLog(LateStatus(previous, [10, 20]), "default", "web", "1", "c", "web/c")
    assert asyncio.run(collect(source.read(log_sources.Extent(tail_lines=tail_lines)))) == expected


@pytest.mark.parametrize("tail_lines", [None, 5])
def test_a_restart_that_the_status_lacks_loses_no_followed_line(tail_lines: int | None) -> None:
    kubelet = LateStatus([], [1, 2])
    source = log_sources.ContainerLog(kubelet, "default", "web", "1", "c", "web/c")
    assert asyncio.run(collect(source.read(log_sources.Extent(tail_lines=tail_lines)))) == [1, 2]
    kubelet.previous = [1, 2, 3]
    kubelet.current = [10]
    assert asyncio.run(collect(source.follow())) == [3, 10]
