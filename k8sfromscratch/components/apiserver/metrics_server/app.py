"""The process of the separate server for metrics.k8s.io.

    client ─► apiserver: authentication, authorization ─► this server ─► kubelets: /metrics/resource

The server answers only clients with the apiservers' proxy certificate. An apiserver forwards only requests that it has
authorized, so the server needs no reviews of tokens or access, and no right for them. Health paths need no credentials.

The image of the add-ons lacks the package `cryptography`, so the program openssl creates the serving certificate.
"""

import asyncio
import logging
import tempfile
from collections.abc import Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

from k8sfromscratch.api.errors import NotFound, Unauthorized
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, Informers, client_for_addon
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.component_base.telemetry.health import PATHS, health_handler, task_check
from k8sfromscratch.component_base.tls.contexts import RELOAD_EVERY_S, TlsError, TlsFiles, reloading_client_context
from k8sfromscratch.components.apiserver.metrics_server.config import MetricsServerFlags
from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets
from k8sfromscratch.components.apiserver.nodes.metrics_api import MetricsApi
from k8sfromscratch.components.apiserver.nodes.node_usage import NodeUsage
from k8sfromscratch.core.telemetry.metrics.objects import GROUP, VERSIONS
from k8sfromscratch.linux.command import CommandError, run_command

log = logging.getLogger(__name__)

NAME = "metrics-api"
CLOSE_GRACE_S = 1.0
_ROOTS = [["", "apis", GROUP, version] for version in VERSIONS]


class CachedObjects:
    """The nodes, and the node of each pod, as a `View`."""

    def __init__(self, informers: Informers) -> None:
        self._stores = {NODES: informers.get(NODES).store, PODS: informers.get(PODS, transform=_keep_node_name).store}

    def get(self, resource: Resource, name: str, namespace: str | None = None) -> Object | None:
        return self._stores[resource].get(f"{namespace}/{name}" if namespace else name)

    def list(self, resource: Resource, namespace: str | None = None) -> Sequence[Object]:
        return [
            each for each in self._stores[resource].list() if namespace in (None, each["metadata"].get("namespace"))
        ]


def _keep_node_name(pod: Object) -> Object:
    metadata = {key: pod["metadata"][key] for key in ("name", "namespace", "uid", "resourceVersion")}
    return {"metadata": metadata, "spec": {"nodeName": spec_of(pod).get("nodeName")}}


async def run(flags: MetricsServerFlags, env: Env) -> None:
    """Runs the process. Raises StartError."""
    client = client_for_addon(flags.kubeconfig, user_agent=NAME)
    async with AsyncExitStack() as stack:
        stack.push_async_callback(client.close)
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix=f"{NAME}-")))
        tasks = await stack.enter_async_context(Supervisor(env, NAME))
        try:
            files = await _create_certificate(directory)
            handler = await _create_handler(flags, client, env, tasks)
        except (CommandError, TlsError) as error:
            raise StartError(str(error)) from error
        tasks.start("server", partial(_serve, handler, flags, files), restart=False)
        await tasks.wait()


async def _create_handler(flags: MetricsServerFlags, client: Client, env: Env, tasks: Supervisor) -> Handler:
    """Returns when the caches are filled. Raises TlsError."""
    kubelets = Kubelets(reloading_client_context(ca_file=flags.kubelet_certificate_authority))
    informers = Informers(client, env)
    start = partial(tasks.start, "usage of nodes")
    usage = NodeUsage(kubelets, CachedObjects(informers), env, start, Path(flags.kubelet_token_file))
    tasks.start("informers", informers.run)
    await informers.wait_synced()
    api, health = MetricsApi(client, usage.read), health_handler(None, task_check(env))

    async def handle(request: Request) -> Response | Upgrade:
        if request.path in PATHS:
            return await health(request)
        if request.peer_certificate is None:
            raise Unauthorized("only the apiserver may use this server")
        if request.account is not None:
            request.account.identify("apiserver", "cluster")
        if request.path.split("/")[:4] not in _ROOTS:
            raise NotFound("the server could not find the requested resource")
        return await api.handle(request)

    return handle


async def _serve(handler: Handler, flags: MetricsServerFlags, files: TlsFiles) -> None:
    """Serves until canceled. Opens the port again if a rotation changes the CA, because a server reads it only once."""
    authority = Path(flags.requestheader_client_ca_file)
    while True:
        trusted = authority.read_bytes()
        server = await serve(
            handler, host=flags.bind_address, port=flags.secure_port, tls=files, client_ca_file=str(authority)
        )
        try:
            while authority.read_bytes() == trusted:
                await asyncio.sleep(RELOAD_EVERY_S)
            log.info("%s has changed", authority)
        finally:
            await server.close(CLOSE_GRACE_S)


async def _create_certificate(directory: Path) -> TlsFiles:
    """Creates a self-signed certificate. Raises CommandError."""
    files = TlsFiles(str(directory / "tls.crt"), str(directory / "tls.key"))
    key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", files.key_file)
    await run_command("openssl", "req", "-x509", *key, "-days", "365", "-subj", f"/CN={NAME}", "-out", files.cert_file)
    return files
