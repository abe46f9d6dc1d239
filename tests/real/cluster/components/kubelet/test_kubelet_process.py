"""The kubelet process: flags, kubeconfig, TLS, health, pods and signals."""

import asyncio
import json
import signal
import sys
from contextlib import asynccontextmanager

import aiohttp

from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS, NODES, PODS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.core.apiserver.authz.types import LOOPBACK
from k8sfromscratch.storage.local import LocalStorage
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


def test_the_process_registers_the_node_runs_a_pod_and_stops_after_a_signal(containerd, tmp_path):
    async def main() -> None:
        env = Env()
        api = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key("rsa"), tokens=TOKENS)
        await api.start()
        client = Client(DirectTransport(api.handle, LOOPBACK))
        await client.create(
            SERVICE_ACCOUNTS,
            {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": "default"}},
        )
        tls = write_certificate(tmp_path)
        server = await serve(api.handle, host="127.0.0.1", port=0, tls=tls)
        health = free_port()
        spans: list[dict] = []

        async def collect(request: Request) -> Response:
            for resource in json.loads(await request.read_body())["resourceSpans"]:
                spans.extend(resource["scopeSpans"][0]["spans"])
            return Response(200, b"{}")

        collector = await serve(collect, host="127.0.0.1", port=0)
        configuration = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "address": "127.0.0.1",
            "authentication": {"x509": {"clientCAFile": "tls.crt"}},
            "containerRuntimeEndpoint": containerd.endpoint,
            # The default thresholds reject the pod if less than 15 % of this host's disk is free.
            "evictionHard": {"memory.available": "10Mi"},
            "healthzPort": health,
            "serverTLSBootstrap": True,
            "tlsCertFile": "tls.crt",
            "tlsPrivateKeyFile": "tls.key",
            "tracing": {"endpoint": f"127.0.0.1:{collector.port}", "samplingRatePerMillion": 1_000_000},
        }
        (tmp_path / "kubelet.yaml").write_text(json.dumps(configuration))
        flags = [
            f"--kubeconfig={write_kubeconfig(tmp_path, tls, server.port)}",
            f"--config={tmp_path / 'kubelet.yaml'}",
            "--hostname-override=n1",
            "--node-ip=127.0.0.1",
            f"--root-dir={tmp_path / 'root'}",
            "--port=0",
            f"--cert-dir={tmp_path / 'pki'}",
        ]

        async def ready() -> bool:
            nodes = (await client.list(NODES))["items"]
            return any(c["type"] == "Ready" and c["status"] == "True" for n in nodes for c in n["status"]["conditions"])

        async def list_requests() -> list[dict]:
            return (await client.list(CERTIFICATE_SIGNING_REQUESTS))["items"]

        async def phase() -> str:
            found = (await client.list(PODS, "default"))["items"]
            return found[0]["status"]["phase"] if found else "Gone"

        async def in_phase(wanted: str) -> bool:
            return await phase() == wanted

        async with asyncio.timeout(240), kubelet(*flags) as process:
            await until(ready)
            async with aiohttp.ClientSession() as session, session.get(f"http://127.0.0.1:{health}/healthz") as answer:
                assert (answer.status, await answer.text()) == (200, "ok")
            (request,) = await until(list_requests)
            assert request["spec"]["signerName"] == "kubernetes.io/kubelet-serving", (
                "the given certificate lacks the node's name"
            )
            container = {
                "name": "app",
                "image": "busybox",
                "imagePullPolicy": "Never",
                "command": ["sh", "-c", "trap 'exit 0' TERM; sleep 1000 & wait"],
            }
            spec = {"nodeName": "n1", "automountServiceAccountToken": False, "containers": [container]}
            await client.create(
                PODS,
                {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": "default"}, "spec": spec},
            )
            await until(lambda: in_phase("Running"))
            await client.delete(PODS, "web", "default")
            await until(lambda: in_phase("Gone"))

            async def removed() -> bool:
                return not list((tmp_path / "root" / "pods").iterdir())

            await until(removed)
            await until(lambda: has_trace(spans))
            process.send_signal(signal.SIGTERM)
            output, _ = await process.communicate()
            assert process.returncode == 0, output.decode()
        await server.close(grace_s=0)
        await collector.close(0)
        await api.stop()

    asyncio.run(main())
