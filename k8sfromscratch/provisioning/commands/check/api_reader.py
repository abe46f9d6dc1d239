"""Reads a cluster through its API for `provisioning.check.decisions.api_view`. If a request fails, the others still count."""

import asyncio
import json
import ssl
import time
from collections.abc import Awaitable, Sequence
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import parse_qsl, urlsplit

from cryptography import x509

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import (
    API_SERVICES,
    DAEMON_SETS,
    DEPLOYMENTS,
    EVENTS,
    LEASES,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.shapes import Required
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.core import heavy_writer
from k8sfromscratch.machine_tool import application_objects
from k8sfromscratch.machine_tool.cluster_objects import list_drained, list_unavailable
from k8sfromscratch.provisioning.check.decisions.api_view import ApiView, Validity, diagnose_api, diagnose_silence
from k8sfromscratch.provisioning.model.decisions.findings import Diagnosis, Topic
from k8sfromscratch.provisioning.model.decisions.observations import ApplicationObjects

T = TypeVar("T")

NAMESPACE = "kube-system"
HANDSHAKE_TIMEOUT_S = 5.0
REQUEST_ERRORS = (ApiError, TransportError, OSError, ValueError)


def diagnose_kubeconfig(files: Sequence[Path]) -> tuple[str, Diagnosis]:
    """Returns the URL of the current context's server, and its diagnosis. Raises KubeconfigError."""
    access = load_kubeconfig(files)
    certificate = access.cert_data or (Path(access.cert_files.cert_file).read_bytes() if access.cert_files else b"")

    async def diagnose() -> Diagnosis:
        client = Client(transport_for(access))
        try:
            return diagnose_api(await read_api(client, access.server, certificate), time.time())
        except REQUEST_ERRORS as error:
            return diagnose_silence(access.server, str(error))
        finally:
            await client.close()

    return access.server, asyncio.run(diagnose())


async def read_api(client: Client, server: str, client_certificate: bytes = b"") -> ApiView:
    """`client_certificate` has the format PEM. Raises one of REQUEST_ERRORS if the server does not return its version."""
    errors: dict[Topic, str] = {}

    async def attempt(topic: Topic, request: Awaitable[T]) -> T | None:
        try:
            return await request
        except REQUEST_ERRORS as error:
            errors[topic] = str(error)
            return None

    version = await client.get_document("/version", {"gitVersion": Required(str)})
    nodes = await attempt("nodes", _list_items(client, NODES))
    readiness, leases, addons, heavy_writers, serving_certificate = await asyncio.gather(
        attempt("services", _read_readiness(client)),
        attempt("services", _list_items(client, LEASES, NAMESPACE)),
        attempt("add-ons", _read_addons(client, nodes or [])),
        attempt("etcd", _list_items(client, EVENTS, heavy_writer.NAMESPACE, heavy_writer.SELECTOR)),
        attempt("certificates", _read_serving_certificate(server)),
    )
    applications = await attempt("admission", _read_applications(client, addons["pods"])) if addons else None
    own_certificate = x509.load_pem_x509_certificate(client_certificate) if client_certificate else None
    return ApiView(
        version=version["gitVersion"],
        readiness=readiness or {},
        leases=leases or (),
        nodes=nodes or (),
        addons=addons,
        applications=applications,
        heavy_writers=heavy_writers or (),
        serving_certificate=serving_certificate,
        client_certificate=_get_validity(own_certificate) if own_certificate else None,
        errors=errors,
    )


async def _list_items(
    client: Client, resource: Resource, namespace: str | None = None, selector: str = ""
) -> list[Object]:
    return list((await client.list(resource, namespace, field_selector=selector)).get("items") or ())


async def _read_addons(client: Client, nodes: list[Object]) -> dict[str, Any]:
    """Only a master has the manifests that show missing and edited objects."""
    found: dict[str, Any] = {"nodes": nodes, "drained": list_drained(nodes), "missing": [], "edited": [], "moving": []}
    for resource in (DEPLOYMENTS, DAEMON_SETS, PODS, PERSISTENT_VOLUME_CLAIMS):
        found[resource.plural] = await _list_items(client, resource, NAMESPACE)
    found["unavailable"] = list_unavailable(await _list_items(client, API_SERVICES))
    return found


class _Unread(Exception):
    """Its argument is the path of a list that is not read yet."""


async def _read_applications(client: Client, addon_pods: Sequence[Object]) -> ApplicationObjects:
    """The machine tool's reader cannot await a request. So it starts again after each list that it has asked for."""
    lists: dict[str, list[Object]] = {}

    def get_list(target: str) -> list[Object]:
        if target not in lists:
            raise _Unread(target)
        return lists[target]

    while True:
        try:
            return ApplicationObjects(**application_objects.read(get_list, addon_pods))
        except _Unread as unread:
            lists[str(unread)] = await _list_path(client, str(unread))


async def _list_path(client: Client, target: str) -> list[Object]:
    url = urlsplit(target)
    response = await client.raw("GET", url.path, query=parse_qsl(url.query), headers={"Accept": "application/json"})
    if response.status != 200:
        raise ValueError(f"{url.path} has the status {response.status}")
    return list(json.loads(response.body).get("items") or ())


async def _read_readiness(client: Client) -> dict[str, bool]:
    """Returns the result of each check. /readyz lists `[+]name ok` or `[-]name failed`, also with the status 500."""
    response = await client.raw("GET", "/readyz", query=[("verbose", "")])
    text = response.body.decode(errors="replace")
    lines = [line for line in text.splitlines() if line.startswith(("[+]", "[-]"))]
    if not lines:
        raise ValueError(f"/readyz has the status {response.status}, and lists no checks")
    return {line[3:].split(" ")[0]: line.startswith("[+]") for line in lines}


async def _read_serving_certificate(server: str) -> Validity | None:
    """Does not verify the certificate. The client verifies it for its own requests."""
    url = urlsplit(server)
    if url.scheme != "https":
        return None
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    async with asyncio.timeout(HANDSHAKE_TIMEOUT_S):
        _, writer = await asyncio.open_connection(url.hostname, url.port or 443, ssl=context)
    try:
        presented = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    finally:
        writer.close()
    return _get_validity(x509.load_der_x509_certificate(presented))


def _get_validity(certificate: x509.Certificate) -> Validity:
    return certificate.not_valid_before_utc.timestamp(), certificate.not_valid_after_utc.timestamp()
