"""A registry with one image, for the tests of pulled images."""

import tarfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import IO, cast

from aiohttp import web
from anyio.from_thread import start_blocking_portal

from k8sfromscratch.provisioning.artifacts.oci import manifest_digest


@asynccontextmanager
async def serve_image(archive: Path, password: str = "") -> AsyncIterator[str]:
    """Serves the image of an OCI archive under every name. Yields the address. `password` is `NAME:PASSWORD` in base64."""
    with tarfile.open(archive) as tar:
        blobs = {
            "sha256:" + name.rsplit("/", 1)[1]: cast("IO[bytes]", tar.extractfile(name)).read()
            for name in tar.getnames()
            if name.startswith("blobs/sha256/")
        }

    async def answer(request: web.Request) -> web.Response:
        if password and request.headers.get("Authorization") != f"Basic {password}":
            return web.Response(status=401, headers={"WWW-Authenticate": 'Basic realm="test"'})
        if request.path == "/v2/":
            return web.json_response({})
        is_manifest = "/manifests/" in request.path
        digest = manifest_digest(archive) if is_manifest else request.path.rsplit("/", 1)[1]
        kind = "application/vnd.oci.image.manifest.v1+json" if is_manifest else "application/octet-stream"
        return web.Response(body=blobs[digest], headers={"Content-Type": kind, "Docker-Content-Digest": digest})

    app = web.Application()
    app.router.add_get("/v2/{path:.*}", answer)
    runner = web.AppRunner(app)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        yield f"127.0.0.1:{runner.addresses[0][1]}"
    finally:
        await runner.cleanup()


@contextmanager
def serve_image_in_thread(archive: Path) -> Iterator[str]:
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(serve_image(archive)) as address:
        yield address
