"""Reads a cluster through its API for `provisioning.check.decisions.api_view`. If a request fails, the others still count."""

import asyncio
import ssl
import time
from collections.abc import Awaitable, Sequence
from pathlib import Path
from typing import TypeVar
from urllib.parse import parse_qsl, urlsplit

from cryptography import x509

from k8sfromscratch.api import shapes
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.machine_tool import application_objects, cluster_objects
from k8sfromscratch.provisioning.check.decisions.api_view import ApiView, Validity, diagnose_api, diagnose_silence
from k8sfromscratch.provisioning.model.decisions.findings import Diagnosis, Topic
from k8sfromscratch.provisioning.model.decisions.observations import ApplicationObjects

T = TypeVar("T")

NAMESPACE = "kube-system"
HANDSHAKE_TIMEOUT_S = 5.0
REQUEST_ERRORS = (ApiError, TransportError, OSError, ValueError)


class ClientReader:
    """A `machine_tool.api.Reader` for each kubeconfig that `client` supports. Call it in another thread than the loop's."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._loop = asyncio.get_running_loop()

    def list_items(self, path: str) -> list[Object]:
        url = urlsplit(path)
        request = self._client.get_document(url.path, shapes.LIST, query=parse_qsl(url.query))
        return asyncio.run_coroutine_threadsafe(request, self._loop).result().get("items") or []


def diagnose_kubeconfig(files: Sequence[Path]) -> tuple[str, Diagnosis]:
    """Returns the URL of the current context's server, and its diagnosis. Raises KubeconfigError."""
    access = load_kubeconfig(files)
    certificate = access.cert_data or (Path(access.cert_files.cert_file).read_bytes() if access.cert_files else b"")

    async def diagnose() -> Diagnosis:
        client = Client(transport_for(access))
        try:
            return diagnose_api(await _read_api(client, access.server, certificate), time.time())
        except REQUEST_ERRORS as error:
            return diagnose_silence(access.server, str(error))
        finally:
            await client.close()

    return access.server, asyncio.run(diagnose())


async def _read_api(client: Client, server: str, client_certificate: bytes) -> ApiView:
    """`client_certificate` has the format PEM. Raises one of REQUEST_ERRORS if the server does not return its version."""
    errors: dict[Topic, str] = {}

    async def attempt(topic: Topic, request: Awaitable[T]) -> T | None:
        try:
            return await request
        except REQUEST_ERRORS as error:
            errors[topic] = str(error)
            return None

    version = await client.get_document("/version", {"gitVersion": shapes.Required(str)})
    reader = ClientReader(client)
    nodes, readiness, leases, addons, heavy_writers, serving_certificate = await asyncio.gather(
        attempt("nodes", asyncio.to_thread(reader.list_items, "/api/v1/nodes")),
        attempt("services", _read_readiness(client)),
        attempt("services", asyncio.to_thread(cluster_objects.list_leases, reader)),
        attempt("add-ons", asyncio.to_thread(cluster_objects.list_addons, reader, [NAMESPACE])),
        attempt("etcd", asyncio.to_thread(cluster_objects.list_heavy_writers, reader)),
        attempt("certificates", asyncio.to_thread(_read_serving_certificate, server)),
    )
    applications = None
    if addons:
        addons |= {"missing": [], "edited": [], "moving": []}  # only a master has the manifests
        applications = await attempt("admission", asyncio.to_thread(application_objects.read, reader, addons["pods"]))
    return ApiView(
        version=version["gitVersion"],
        readiness=readiness or {},
        leases=leases or (),
        nodes=nodes or (),
        addons=addons,
        applications=ApplicationObjects(**applications) if applications else None,
        heavy_writers=heavy_writers or (),
        serving_certificate=serving_certificate,
        client_certificate=_parse_validity(client_certificate) if client_certificate else None,
        errors=errors,
    )


async def _read_readiness(client: Client) -> dict[str, bool]:
    """Returns the result of each check. /readyz lists `[+]name ok` or `[-]name failed`, also with the status 500."""
    response = await client.raw("GET", "/readyz", query=[("verbose", "")])
    text = response.body.decode(errors="replace")
    lines = [line for line in text.splitlines() if line.startswith(("[+]", "[-]"))]
    if not lines:
        raise ValueError(f"/readyz has the status {response.status}, and lists no checks")
    return {line[3:].split(" ")[0]: line.startswith("[+]") for line in lines}


def _read_serving_certificate(server: str) -> Validity | None:
    """Does not verify the certificate. The client verifies it for its own requests."""
    url = urlsplit(server)
    if url.scheme != "https":
        return None
    presented = ssl.get_server_certificate((str(url.hostname), url.port or 443), timeout=HANDSHAKE_TIMEOUT_S)
    return _parse_validity(presented.encode())


def _parse_validity(pem: bytes) -> Validity:
    certificate = x509.load_pem_x509_certificate(pem)
    return certificate.not_valid_before_utc.timestamp(), certificate.not_valid_after_utc.timestamp()
