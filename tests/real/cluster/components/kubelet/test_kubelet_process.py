"""The kubelet process: flags, kubeconfig, TLS, health, pods and signals."""

import asyncio
import json
import signal
import sys
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp

from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS, NODES, PODS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.programs.kubelet_files import TOKENS, write_certificate, write_kubeconfig
from tests.support.programs.ports import free_port


@asynccontextmanager
async def kubelet(*flags: str):
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "k8sfromscratch.components.kubelet",
        *flags,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    try:
        yield process
    finally:
        if process.returncode is None:
            process.kill()
            await process.communicate()


def test_configuration_errors_are_reported_in_one_line(tmp_path):
    async def main() -> None:
        needed = ["--tls-cert-file=c", "--tls-private-key-file=k", "--client-ca-file=ca", f"--root-dir={tmp_path}"]
        config = write_kubeconfig(tmp_path, write_certificate(tmp_path), 1)
        for flags, code, words in (
            ([], 2, b"--kubeconfig is required"),
            ([*needed, f"--kubeconfig={tmp_path}/none"], 1, b"none"),
            (
                [*needed, f"--kubeconfig={config}", "--rotate-certificates"],
                1,
                b"--rotate-certificates needs a client certificate in the kubeconfig",
            ),
            ([*needed, "--kubeconfig=k", "--cgroup-driver=other"], 2, b"--cgroup-driver"),
        ):
            async with asyncio.timeout(120), kubelet(*flags) as process:
                output, _ = await process.communicate()
                assert process.returncode == code, output.decode()
                assert words in output
                assert b"Traceback" not in output

    asyncio.run(main())


async def until(look):
    while not (found := await look()):
        await asyncio.sleep(0.05)
    return found


async def has_trace(spans: list[dict]) -> bool:
    """Returns whether the collector has a pass for a pod with the call of the runtime that has created its sandbox."""
    calls = [span for span in spans if span["name"] == "runtime.v1.RuntimeService/RunPodSandbox"]
    passes = {span["spanId"]: span for span in spans if span["name"] == "syncPod"}
    return any(
        {"key": "k8s.pod.name", "value": {"stringValue": "web"}} in passes[call["parentSpanId"]]["attributes"]
        for call in calls
        if call["parentSpanId"] in passes
    )


@asynccontextmanager
async def serve_api(folder: Path):
    """Yields a client of a new apiserver, and the path of a kubeconfig for the kubelet."""
    env = Env()
    api = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key("rsa"), tokens=TOKENS)
    await api.start()
    client = Client(DirectTransport(api.handle, LOOPBACK))
    metadata = {"name": "default", "namespace": "default"}
    await client.create(SERVICE_ACCOUNTS, {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata})
    tls = write_certificate(folder)
    server = await serve(api.handle, host="127.0.0.1", port=0, tls=tls)
    yield client, write_kubeconfig(folder, tls, server.port)
    await server.close(grace_s=0)
    await api.stop()


@asynccontextmanager
async def collect_spans(spans: list[dict]):
    """Yields the address of a collector of traces."""

    async def collect(request: Request) -> Response:
        for resource in json.loads(await request.read_body())["resourceSpans"]:
            spans.extend(resource["scopeSpans"][0]["spans"])
        return Response(200, b"{}")

    collector = await serve(collect, host="127.0.0.1", port=0)
    yield f"127.0.0.1:{collector.port}"
    await collector.close(0)


def write_configuration(folder: Path, **fields: object) -> list[str]:
    """Writes a KubeletConfiguration with these further fields, and returns the kubelet's flags."""
    configuration = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": "127.0.0.1",
        "authentication": {"x509": {"clientCAFile": "tls.crt"}},
        # The default thresholds reject the pod if less than 15 % of this host's disk is free.
        "evictionHard": {"memory.available": "10Mi"},
        "serverTLSBootstrap": True,
        "tlsCertFile": "tls.crt",
        "tlsPrivateKeyFile": "tls.key",
    }
    (folder / "kubelet.yaml").write_text(json.dumps(configuration | fields))
    return [
        f"--config={folder / 'kubelet.yaml'}",
        "--hostname-override=n1",
        "--node-ip=127.0.0.1",
        f"--root-dir={folder / 'root'}",
        "--port=0",
        f"--cert-dir={folder / 'pki'}",
    ]


async def check_node(client: Client, health_port: int) -> None:
    async def is_ready() -> bool:
        nodes = (await client.list(NODES))["items"]
        return any(c["type"] == "Ready" and c["status"] == "True" for n in nodes for c in n["status"]["conditions"])

    async def list_requests() -> list[dict]:
        return (await client.list(CERTIFICATE_SIGNING_REQUESTS))["items"]

    await until(is_ready)
    async with aiohttp.ClientSession() as session, session.get(f"http://127.0.0.1:{health_port}/healthz") as answer:
        assert (answer.status, await answer.text()) == (200, "ok")
    (request,) = await until(list_requests)  # the given certificate lacks the node's name
    assert request["spec"]["signerName"] == "kubernetes.io/kubelet-serving"


async def run_and_delete_pod(client: Client, root: Path) -> None:
    async def has_phases(*phases: str) -> bool:
        return tuple(pod["status"]["phase"] for pod in (await client.list(PODS, "default"))["items"]) == phases

    async def is_removed() -> bool:
        return await has_phases() and not list((root / "pods").iterdir())

    command = ["sh", "-c", "trap 'exit 0' TERM; sleep 1000 & wait"]
    container = {"name": "app", "image": "busybox", "imagePullPolicy": "Never", "command": command}
    spec = {"nodeName": "n1", "automountServiceAccountToken": False, "containers": [container]}
    metadata = {"name": "web", "namespace": "default"}
    await client.create(PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    await until(lambda: has_phases("Running"))
    await client.delete(PODS, "web", "default")
    await until(is_removed)


def test_the_process_registers_the_node_runs_a_pod_and_stops_after_a_signal(containerd, tmp_path):
    async def main() -> None:
        spans: list[dict] = []
        health_port = free_port()
        async with asyncio.timeout(240), serve_api(tmp_path) as (client, kubeconfig), collect_spans(spans) as collector:
            flags = write_configuration(
                tmp_path,
                containerRuntimeEndpoint=containerd.endpoint,
                healthzPort=health_port,
                tracing={"endpoint": collector, "samplingRatePerMillion": 1_000_000},
            )
            async with kubelet(f"--kubeconfig={kubeconfig}", *flags) as process:
                await check_node(client, health_port)
                await run_and_delete_pod(client, tmp_path / "root")
                await until(lambda: has_trace(spans))
                process.send_signal(signal.SIGTERM)
                output, _ = await process.communicate()
                assert process.returncode == 0, output.decode()

    asyncio.run(main())
