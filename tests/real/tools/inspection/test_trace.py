"""`kfs trace` runs real commands, and follows their objects until the pods run."""

import asyncio
import json
import os
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.programs.kfs_process import kfs_up

KFS_TRACE = (sys.executable, "-c", "from k8sfromscratch.cli.main import main; raise SystemExit(main())", "trace")


def build_environment(cluster: BlockingCluster) -> dict[str, str]:
    folder = cluster.kubeconfig.parent  # kubectl writes its cache to $HOME, or else to the present directory
    return {"HOME": str(folder), "KUBECONFIG": str(cluster.kubeconfig), "PATH": "/usr/local/bin:/usr/bin:/bin"}


def run_trace(cluster: BlockingCluster, *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*KFS_TRACE, *words],
        env=build_environment(cluster),
        input=stdin,
        capture_output=True,
        text=True,
        timeout=120,
    )


def read_steps(text: str) -> list[str]:
    """Returns the component and the text of each line."""
    return [re.sub(r"^ *\S+ s +\S+ ms  (\S.*?) {2,}", r"\1: ", line) for line in text.splitlines()]


@pytest.fixture(autouse=True)
def kubectl(needs: Callable[..., None]) -> None:
    needs("kubectl")


def test_a_deployment_is_followed_until_its_pod_runs(cluster: BlockingCluster, tmp_path: Path) -> None:
    output = tmp_path / "spans.json"
    done = run_trace(cluster, f"--output={output}", "kubectl", "create", "deployment", "traced", "--image=nginx")
    assert (done.returncode, done.stdout) == (0, "deployment.apps/traced created\n"), done.stderr
    steps = read_steps(done.stderr)
    expected = [
        r"apiserver: POST /apis/apps/v1/namespaces/default/deployments: 201 \(authentication .* ms, authorization .* ms, "
        r"admission .* ms, etcd .* ms\)",
        r"deployment controller: creates ReplicaSet traced-\S+",
        r"replicaset controller: creates Pod traced-\S+",
        r"scheduler: assigns Pod traced-\S+ to node-\d",
        r"kubelet node-\d: starts container nginx of Pod traced-\S+",
        r"kubelet node-\d: Pod traced-\S+ is ready",
        r"deployment controller: Deployment traced is complete",
    ]
    found = iter(steps)
    for pattern in expected:
        assert any(re.fullmatch(pattern, step) for step in found), f"{pattern}\n{done.stderr}"
    spans = json.loads(output.read_text())["resourceSpans"]
    services = {resource["resource"]["attributes"][0]["value"]["stringValue"] for resource in spans}
    assert {"kfs trace", "apiserver", "scheduler", "deployment controller"} <= services


def test_the_collector_receives_the_spans(cluster: BlockingCluster) -> None:
    bodies: list[bytes] = []

    async def collect(request: Request) -> Response:
        bodies.append(request.body)
        return Response(200, b"{}")

    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        server = asyncio.run_coroutine_threadsafe(serve(collect, host="127.0.0.1", port=0), loop).result()
        done = run_trace(cluster, f"--otlp=127.0.0.1:{server.port}", "kubectl", "get", "nodes")
        asyncio.run_coroutine_threadsafe(server.close(), loop).result()
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
    assert done.returncode == 0, done.stderr
    assert b"/api/v1/nodes" in bodies[0]


@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        (("kubectl", "get", "pod", "missing"), 1, "GET /api/v1/namespaces/default/pods/missing: 404"),
        (("true",), 1, "the command has sent no request"),
        (("no-such-program",), 1, "no-such-program: No such file or directory"),
        ((), 1, "the command is missing"),
        (("--output=/proc/none/spans.json", "kubectl", "get", "nodes"), 1, "/proc/none/spans.json: No such file"),
        (("sh", "-c", "kubectl get nodes; kill -9 $$"), 137, "GET /api/v1/nodes: 200"),
        (
            ("--timeout=0.5", "kubectl", "run", "huge", "--image=i", '--overrides={"spec":{"nodeSelector":{"a":"b"}}}'),
            1,
            "not finished after 0.5 s: Pod huge: `kfs why` explains the reason",
        ),
    ],
)
def test_failures(cluster: BlockingCluster, words: tuple[str, ...], code: int, message: str) -> None:
    done = run_trace(cluster, *words)
    assert done.returncode == code
    assert message in done.stderr


def test_the_command_keeps_its_user_and_context(cluster: BlockingCluster) -> None:
    context = yaml.safe_load(cluster.kubeconfig.read_text())["current-context"]
    impersonation = "--as=ann", "--as-group=devs", "--as-group=system:authenticated"
    done = run_trace(cluster, "kubectl", f"--context={context}", *impersonation, "auth", "whoami", "--output=json")
    user = json.loads(done.stdout)["status"]["userInfo"]
    assert (user["username"], user["groups"]) == ("ann", ["devs", "system:authenticated"])


def test_an_interrupted_command_can_clean_up(cluster: BlockingCluster, tmp_path: Path) -> None:
    """Ctrl-C reaches the command and `kfs trace`. SIGTERM reaches only `kfs trace`, which then ends the command."""
    script = """
        trap 'kubectl create configmap cleaned-up; exit 3' INT
        echo $$
        while :; do sleep 0.05; done
    """
    for which, code in ((signal.SIGINT, 3), (signal.SIGTERM, 128 + signal.SIGTERM)):
        process = subprocess.Popen(
            # Background jobs of a shell ignore SIGINT, and so would the command if the tests are one.
            ["env", "--default-signal=INT", *KFS_TRACE, "--", "sh", "-c", script],
            env={**build_environment(cluster), "TMPDIR": str(tmp_path)},
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        assert process.stdout is not None
        pid = next(line for line in process.stdout if line.strip().isdecimal()).strip()
        if which == signal.SIGINT:
            os.killpg(process.pid, which)
        else:
            process.send_signal(which)
        _, errors = process.communicate(timeout=60)
        assert process.returncode == code, errors
        assert ("POST /api/v1/namespaces/default/configmaps: 201" in errors) == (which == signal.SIGINT)
        assert not Path(f"/proc/{pid}").exists() and not list(tmp_path.iterdir())


def test_an_apiserver_that_goes_away_is_reported_in_one_line(tmp_path: Path) -> None:
    with kfs_up(tmp_path, "--nodes=0") as up:
        command = [*KFS_TRACE, "--timeout=20", "kubectl", "create", "deployment", "lost", "--image=nginx"]
        with subprocess.Popen(command, env=up.environment, stderr=subprocess.PIPE, text=True) as process:
            assert process.stderr is not None
            while "creates Pod" not in process.stderr.readline():
                assert process.poll() is None
            up.process.send_signal(signal.SIGINT)
            lines = process.stderr.read().splitlines()
        assert process.returncode == 1
    assert sum("does not answer" in line for line in lines) == 2 and not any("watching" in line for line in lines)
    assert lines[-1] == "kfs: not finished after 20 s, because the apiserver does not answer"
