"""Serves the specs' images to the nodes of the lab, in the place of their registries. Each tag of an image exists."""

import json
import shlex
import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from k8sfromscratch.native_runtime.image_archive import Blob
from k8sfromscratch.provisioning.artifacts import oci
from k8sfromscratch.provisioning.model.registries import complete_hosts
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.shell import run
from k8sfromscratch.roles.runtime import CERTIFICATES
from tests.runners.conformance.images import Image


class Store:
    def __init__(self, images: Mapping[str, Image]) -> None:
        self._images = images
        self._blobs: dict[str, Blob] = {}
        self._manifests: dict[str, Blob] = {}

    def find(self, path: str) -> Blob | None:
        """Returns what a path such as `/v2/library/busybox/manifests/1.37` names."""
        *_, name, _, reference = path.partition("?")[0].split("/")
        if reference.startswith("sha256:") or name not in self._images:
            return self._blobs.get(reference)
        tagged = f"{name}:{reference}"
        if tagged not in self._manifests:
            image = self._images[name]
            blobs = oci.list_blobs(image.layers, replace(image.config, comment=tagged))  # each tag has its own ID
            self._blobs |= {blob.digest: blob for blob in blobs}
            self._manifests[tagged] = blobs[0]
        return self._manifests[tagged]


class Handler(BaseHTTPRequestHandler):
    def __init__(self, store: Store, *arguments: Any) -> None:
        self._store = store
        super().__init__(*arguments)

    def do_GET(self) -> None:
        blob = self._store.find(self.path)
        if blob is None:
            self.send_error(HTTPStatus.NOT_FOUND)
            return
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Type", blob.media_type)
        self.send_header("Content-Length", str(len(blob.content)))
        self.end_headers()
        if self.command == "GET":
            with suppress(ConnectionError):  # the pod was deleted
                self.wfile.write(blob.content)

    def do_HEAD(self) -> None:
        self.do_GET()

    def log_message(self, *_: Any) -> None:
        """Keeps the runner's output clean."""


@contextmanager
def serve_images(images: Mapping[str, Image], address: str) -> Iterator[str]:
    """Yields the URL."""
    with ThreadingHTTPServer((address, 0), partial(Handler, Store(images))) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield f"http://{address}:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


@contextmanager
def redirect_registries(provider: Provider, registries: Iterable[str], url: str) -> Iterator[None]:
    """Lets containerd on all machines ask only `url` for the images of these registries. It needs no restart."""
    folders = shlex.join(f"{CERTIFICATES}/{registry}" for registry in registries)
    text = shlex.quote(complete_hosts(f"server = {json.dumps(url)}"))

    def run_everywhere(command: str) -> None:
        for machine in provider.spec.machines:
            run(provider.access(machine).argv(f"for folder in {folders}; do {command}; done"))

    try:
        run_everywhere(f"mkdir -p $folder && echo {text} >$folder/hosts.toml")
        yield
    finally:
        run_everywhere("rm -f $folder/hosts.toml")
