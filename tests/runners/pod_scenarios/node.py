"""Starts the node on which the scenarios run: our apiserver, containerd, a registry, and one of the two kubelets."""

import asyncio
import json
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import EVENTS, NODES, PODS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, DirectTransport, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, write_archive
from tests.runners.pod_scenarios.isolation import NODE_IP
from tests.support.programs.kubelet_files import NODE, TOKENS, write_certificate, write_kubeconfig
from tests.support.runtimes.busybox_image import make_busybox_layer
from tests.support.runtimes.image_registry import serve_image
from tests.support.runtimes.private_containerd import PrivateContainerd

PROBE_PORT = 8080
LOOK_S = 0.25


@dataclass
class Node:
    """A running node, and everything that its kubelet has reported."""

    client: Client
    containerd: PrivateContainerd
    directory: Path
    registry: str = ""
    versions: dict[str, list[Object]] = field(default_factory=dict)
    """All versions of each pod, and of the Node, by name."""
    gone: set[str] = field(default_factory=set)
    events: dict[str, list[Object]] = field(default_factory=dict)
    """The events in the order of their creation, by the name of their object."""
    answers: dict[str, list[int]] = field(default_factory=dict)
    """The next status codes for probes and hooks by path. The last one is repeated. The default is 200."""

    def note_version(self, old: Object | None, new: Object | None) -> None:
        version = new or old
        assert version is not None
        self.versions.setdefault(version["metadata"]["name"], []).append(version)
        if new is None:
            self.gone.add(version["metadata"]["name"])

    def note_event(self, old: Object | None, new: Object | None) -> None:
        if old is None and new is not None:
            self.events.setdefault(new["involvedObject"]["name"], []).append(new)

    async def answer(self, request: Request) -> Response:
        codes = self.answers.get(request.path, [200])
        return Response(codes.pop(0) if len(codes) > 1 else codes[0], b"")


async def until(is_done: Callable[[], object], timeout_s: float) -> None:
    """Waits for a condition. Raises TimeoutError."""
    async with asyncio.timeout(timeout_s):
        while not is_done():
            await asyncio.sleep(LOOK_S)


@asynccontextmanager
async def started(directory: Path, upstream: Path | None) -> AsyncIterator[Node]:
    """Yields a ready node with upstream's kubelet, or with ours. Writes the kubelet's log to the directory."""
    env, containerd = Env(), PrivateContainerd()
    containerd.start()
    async with AsyncExitStack() as stack:
        api = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key("rsa"), tokens=TOKENS)
        await api.start()
        node = Node(Client(DirectTransport(api.handle, LOOPBACK)), containerd, directory)
        await node.client.create(SERVICE_ACCOUNTS, {"metadata": {"name": "default", "namespace": "default"}})
        archive = directory / "image.tar"
        write_archive(archive, "pulled", [make_busybox_layer(directory)], ImageConfig(cmd=["true"]))
        node.registry = await stack.enter_async_context(serve_image(archive))
        await serve(node.answer, host="127.0.0.1", port=PROBE_PORT)
        informers = Informers(node.client, env)
        for resource, handler in ((PODS, node.note_version), (NODES, node.note_version), (EVENTS, node.note_event)):
            informers.get(resource).add_handler(handler)
        stack.callback(asyncio.create_task(informers.run()).cancel)
        tls = write_certificate(directory)
        server = await serve(api.handle, host="127.0.0.1", port=0, tls=tls)
        command = _build_command(upstream, directory, containerd.endpoint, tls, server.port)
        log = stack.enter_context((directory / "kubelet.log").open("wb"))
        kubelet = await asyncio.create_subprocess_exec(*command, stdout=log, stderr=log)
        await until(lambda: kubelet.returncode or is_condition_true(node.versions.get(NODE, [{}])[-1], "Ready"), 300)
        if kubelet.returncode:
            raise SystemExit(f"the kubelet has ended: see {log.name}")
        stack.push_async_callback(kubelet.wait)
        stack.callback(kubelet.kill)
        yield node


def _build_command(upstream: Path | None, directory: Path, endpoint: str, tls: TlsFiles, port: int) -> list[str]:
    (directory / "resolv.conf").write_text("nameserver 192.0.2.53\n")
    configuration = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"x509": {"clientCAFile": tls.cert_file}},
        "tlsCertFile": tls.cert_file,
        "tlsPrivateKeyFile": tls.key_file,
        "containerRuntimeEndpoint": endpoint,
        "clusterDNS": ["10.96.0.10"],
        "clusterDomain": "cluster.local",
        "resolvConf": str(directory / "resolv.conf"),
        "evictionHard": {"memory.available": "1Mi"},
        "imageGCHighThresholdPercent": 100,
    }
    program = [sys.executable, "-m", "k8sfromscratch.components.kubelet"]
    if upstream is not None:
        program = [str(upstream), "--housekeeping-interval=1m", f"--volume-plugin-dir={directory}/plugins"]
        configuration |= {"failSwapOn": False, "makeIPTablesUtilChains": False, "eventRecordQPS": 0, "oomScoreAdj": 0}
    (directory / "kubelet.json").write_text(json.dumps(configuration))
    return [
        *program,
        f"--config={directory}/kubelet.json",
        f"--kubeconfig={write_kubeconfig(directory, tls, port)}",
        f"--hostname-override={NODE}",
        f"--node-ip={NODE_IP}",
    ]
