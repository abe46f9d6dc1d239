"""Serves Python functions as admission and conversion webhooks, with a certificate that the apiserver trusts.

    manifest ──► each `clientConfig` gets the server's URL and certificate, and keeps its path
    apiserver ──HTTPS──► server ──► handler of the path: review ──► review with `response`

`AsyncCluster.serve_webhook` applies and deletes the objects of the manifest.

A CustomResourceDefinition of the manifest is deleted after the test with all its objects, even if they have finalizers.
`get("boats.v1beta1.example.com/ada")` reads an object in one of its versions. If a handler raises an exception, the
request fails with 500, and pytest shows the traceback under "Captured log call". A handler that calls `kfs_cluster`
must be defined with `def`, because the call raises RuntimeError in an `async def` function.
"""

import asyncio
import base64
import copy
import inspect
import logging
import posixpath
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from urllib.parse import unquote, urlsplit

import orjson

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles

log = logging.getLogger(__name__)

Handler = Callable[[Object], Object | Awaitable[Object]]
Handlers = Handler | Mapping[str, Handler]

REVIEW_MAX_BYTES = 32 * 1024**2
"""The review of an update contains two objects. With its `managedFields`, each can be larger than a request."""
_CONFIGURATIONS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")


@asynccontextmanager
async def serve_handlers(objects: Sequence[Object], handlers: Handlers, host: str) -> AsyncIterator[list[Object]]:
    """Serves the handlers at an IP address while the block runs. Yields copies of the objects whose webhooks call this server.

    Raises ValueError if an object has no webhook, or if a path has no handler.
    """
    objects = [copy.deepcopy(obj) for obj in objects]
    paths = [(webhook, _read_path(webhook)) for obj in objects for webhook in _list_webhooks(obj)]
    by_path = handlers if isinstance(handlers, Mapping) else {path: handlers for _, path in paths}
    if missing := sorted({path for _, path in paths} - by_path.keys()):
        raise ValueError(f"the manifest has webhooks whose paths have no handler: {', '.join(missing)}")
    by_path = {_normalize(unquote(path)): by_path[path] for _, path in paths}
    with temporary_folder() as folder:
        tls = _write_certificate(folder, host)
        bundle = base64.b64encode(Path(tls.cert_file).read_bytes()).decode()
        server = await serve(partial(_respond, by_path), host=host, port=0, tls=tls, body_max_bytes=REVIEW_MAX_BYTES)
        origin = f"https://[{host}]:{server.port}" if ":" in host else f"https://{host}:{server.port}"
        try:
            for webhook, path in paths:
                webhook["clientConfig"] = {"url": origin + path, "caBundle": bundle}
            yield objects
        finally:
            await server.close(0)


def _list_webhooks(obj: Object) -> list[Object]:
    """Returns the parts of an object that can have a `clientConfig`. Raises ValueError if it has no such part."""
    if obj["kind"] in _CONFIGURATIONS and obj.get("webhooks"):
        return list(obj["webhooks"])
    conversion = spec_of(obj).get("conversion") or {}
    if obj["kind"] == "CustomResourceDefinition" and conversion.get("webhook"):
        return [conversion["webhook"]]
    raise ValueError(f"the manifest has a {obj['kind']} without a webhook; use `apply` for this object")


def _read_path(webhook: Object) -> str:
    config = webhook.get("clientConfig") or {}
    return (config.get("service") or {}).get("path") or urlsplit(config.get("url") or "").path or "/"


def _normalize(path: str) -> str:
    """Returns a path without empty parts, such as a trailing slash. The apiserver removes them before a call."""
    return posixpath.normpath(f"/{path.lstrip('/')}")


def _write_certificate(folder: Path, host: str) -> TlsFiles:
    """Creates a self-signed certificate. OpenSSL checks it with the system's clock, not with that of the cluster."""
    key = pki.make_key()
    spec = pki.Spec("webhook", ip_addresses=(host,), usages=("server",))
    certificate = pki.issue(spec, key, None, datetime.now(UTC))
    files = TlsFiles(str(folder / "tls.crt"), str(folder / "tls.key"))
    pki.write(Path(files.cert_file), pki.certificate_pem(certificate), pki.CERT_MODE, durable=False)
    pki.write(Path(files.key_file), pki.key_pem(key), pki.KEY_MODE, durable=False)
    return files


async def _respond(by_path: Mapping[str, Handler], request: Request) -> Response:
    """Calls the handler in a thread, so that it can use a blocking client of the cluster."""
    try:
        handler = by_path[_normalize(request.path)]
        result = await asyncio.to_thread(handler, orjson.loads(await request.read_body()))
        review = await result if inspect.isawaitable(result) else result
        return Response(200, orjson.dumps(review), "application/json")
    except (asyncio.CancelledError, GeneratorExit, KeyboardInterrupt):
        raise
    except BaseException as error:  # `pytest.fail` raises an error that is not an Exception
        log.exception("the webhook at %s has failed", request.path)
        return Response(500, f"{type(error).__name__}: {error}".encode(), "text/plain; charset=utf-8")
