"""Images from a registry: tokens, several architectures, redirects, and damaged content."""

import asyncio
import hashlib
import io
import json
import os
import resource
import tarfile
import threading
from base64 import b64encode
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.components.cri_native.images import Images
from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.native_runtime import registry as client
from k8sfromscratch.native_runtime.images import ARCHITECTURE, ImageError, ImageStore, Layer
from k8sfromscratch.native_runtime.pull_process import MEMORY_BYTES_MAX
from k8sfromscratch.native_runtime.registry import Credentials, pull_image
from k8sfromscratch.native_runtime.registry_servers import RegistryServer
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from tests.support.hostile_node.servers import Answer, build_answer, serve_answers

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
INDEX = "application/vnd.oci.image.index.v1+json"


def digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


class Registry(ThreadingHTTPServer):
    """Gives a token to the user `reader`. Blobs are on another host, which must not receive the token."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.realm, self.storage = (f"http://127.0.0.1:{self.server_port}/{path}" for path in ("token", "storage"))
        self.token, self.paths = b'{"token": "t"}', list[str]()
        self.passwords: list[str | None] = []
        """The header Authorization of each request for a token."""
        self.publish()

    def publish(self, config_fields: Any = None, layer_fields: Any = None, **manifest_fields: Any) -> None:
        """Replaces the image. The arguments replace fields of its documents."""
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            tar.addfile(tarfile.TarInfo("empty"))
        layer = buffer.getvalue()
        fields = {"config": {"Cmd": ["a"]}, "rootfs": {"diff_ids": [digest(layer)]}, **(config_fields or {})}
        config, layers = (
            json.dumps(fields).encode(),
            [{"digest": digest(layer), "size": len(layer), **(layer_fields or {})}],
        )
        described = {"config": {"digest": digest(config)}, "layers": layers, **manifest_fields}
        manifest = json.dumps({"mediaType": MANIFEST, **described}).encode()
        platforms = {"other": digest(b"other"), ARCHITECTURE: digest(manifest)}
        entries = [{"digest": d, "platform": {"os": "linux", "architecture": name}} for name, d in platforms.items()]
        self.index = json.dumps({"mediaType": INDEX, "manifests": entries}).encode()
        self.documents = {digest(manifest): manifest, "1": self.index}
        self.blobs = {digest(content): content for content in (config, layer)}


class Handler(BaseHTTPRequestHandler):
    server: Registry

    def log_message(self, *_: Any) -> None:
        pass

    def do_GET(self) -> None:
        authorization = self.headers.get("Authorization")
        self.server.paths.append(self.path)
        name = self.path.rpartition("/")[2]
        if self.path.startswith("/token?"):
            self.server.passwords.append(authorization)
            is_known = authorization == f"Basic {b64encode(b'reader:word').decode()}"
            assert "scope=repository%3Ateam%2Fapp%3Apull" in self.path
            return self.answer(200 if is_known else 401, self.server.token)
        if self.path.startswith("/storage/"):
            return self.answer(400 if authorization else 200, self.server.blobs[name])
        if authorization != "Bearer t":
            return self.answer(401, **{"WWW-Authenticate": f'Bearer realm="{self.server.realm}",service="test"'})
        if "/blobs/" in self.path:
            return self.answer(307, Location=f"{self.server.storage}/{name}")
        return self.answer(200 if name in self.server.documents else 404, self.server.documents.get(name, b""))

    def answer(self, code: int, content: bytes = b"", **headers: str) -> None:
        self.send_response(code)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)


@pytest.fixture
def registry(needs) -> Iterator[Registry]:
    needs(root=True)
    with Registry() as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def test_an_image_is_pulled_with_a_token(registry: Registry, tmp_path: Path) -> None:
    store, name = ImageStore(tmp_path), f"127.0.0.1:{registry.server_port}/team/app:1"
    image = pull_image(store, name, Credentials("reader", "word"))
    assert (image.names, image.config, image.is_pinned) == ((name,), {"Cmd": ["a"]}, False)
    assert image.digests == (f"{name.removesuffix(':1')}@{digest(registry.index)}",)
    assert store.find(name) == store.find(image.digests[0]) == store.find(image.id) == image
    assert (store.layer_path(image.layers[0]) / "empty").exists()


def test_errors_of_a_registry(registry: Registry, tmp_path: Path) -> None:
    store, name = ImageStore(tmp_path), f"127.0.0.1:{registry.server_port}/team/app"
    with pytest.raises(ImageError, match="401 Unauthorized"):
        pull_image(store, f"{name}:1")
    with pytest.raises(ImageError, match=r"app:2.* not found"):
        pull_image(store, f"{name}:2", Credentials("reader", "word"))
    registry.blobs = dict.fromkeys(registry.blobs, b"damaged")
    with pytest.raises(ImageError, match="does not match its digest"):
        pull_image(store, f"{name}:1", Credentials("reader", "word"))
    assert store.list_images() == []


def pull(registry: Registry, root: Path, reference: str = ":1") -> None:
    pull_image(ImageStore(root), f"127.0.0.1:{registry.server_port}/team/app{reference}", Credentials("reader", "word"))


@pytest.mark.parametrize(
    "fields, problem",
    [
        ({"config_fields": {"rootfs": {"diff_ids": ["../images"]}}}, "rootfs.diff_ids must be sha256:"),
        ({"config_fields": {"rootfs": {"diff_ids": ["sha256:"]}}}, "rootfs.diff_ids must be sha256:"),
        ({"config_fields": {"rootfs": {"diff_ids": [digest(b"") + "\n"]}}}, "rootfs.diff_ids must be sha256:"),
        ({"config_fields": {"rootfs": {"diff_ids": []}}}, "has 1 layers instead of 0"),
        ({"config_fields": {"rootfs": {"diff_ids": [digest(b"")] * 501}}}, "at most 500 layers"),
        ({"config_fields": {"rootfs": None}}, "rootfs must be an object"),
        ({"config_fields": {"config": {"User": 5}}}, "config.User must be a string"),
        ({"config_fields": {"config": {"User": "\ud800"}}}, "config.User must be Unicode text"),
        ({"config_fields": {"config": {"Env": "A=b"}}}, "config.Env must be a list"),
        ({"layer_fields": {"digest": "../other"}}, "layers.digest must be sha256:"),
        ({"layer_fields": {"size": -1}}, "layers.size must be between"),
        ({"layer_fields": {"size": 10}}, "has more than 10 bytes"),
        ({"config": {"digest": "../other"}}, "config.digest must be sha256:"),
        (
            {"manifests": [{"digest": "1", "platform": {"os": "linux", "architecture": ARCHITECTURE}}]},
            "manifests.digest",
        ),
    ],
)
def test_documents_that_are_not_valid_are_rejected(
    registry: Registry, tmp_path: Path, fields: Any, problem: str
) -> None:
    registry.publish(**fields)
    with pytest.raises(ImageError, match=problem):
        pull(registry, tmp_path)
    assert ImageStore(tmp_path).list_images() == [] and not any(".." in path for path in registry.paths)


def test_a_digest_that_cannot_be_checked_is_rejected(registry: Registry, tmp_path: Path) -> None:
    registry.documents["sha512:" + "0" * 128] = registry.index
    with pytest.raises(ImageError, match="must be sha256:"):
        pull(registry, tmp_path, "@sha512:" + "0" * 128)


def test_the_urls_of_a_foreign_layer_are_not_used(registry: Registry, tmp_path: Path) -> None:
    registry.publish(layer_fields={"urls": [f"{registry.storage}/foreign"]})
    pull(registry, tmp_path)
    assert "/storage/foreign" not in registry.paths


@pytest.mark.parametrize("url", ["file://{file}#", "ftp://127.0.0.1:1", "data:,a", "http://a@127.0.0.1:1", "http://["])
@pytest.mark.parametrize("field", ["realm", "storage"])
def test_a_registry_refers_only_to_http_servers(registry: Registry, tmp_path: Path, field: str, url: str) -> None:
    (tmp_path / "token").write_bytes(registry.token)
    setattr(registry, field, url.format(file=tmp_path / "token"))
    with pytest.raises(ImageError, match=r"must be a URL with https or http|is not allowed|Invalid IPv6 URL"):
        pull(registry, tmp_path)


def test_a_registry_with_tls_gets_no_token_over_plain_http(registry: Registry) -> None:
    secure = client._Registry(parse_image_name("example.com/a"), RegistryServer("https://example.com/v2", None), None)
    with pytest.raises(ValueError, match="must be a URL with https and a host"):
        secure._authorize(f'Bearer realm="{registry.realm}"')
    assert registry.paths == []


def test_the_target_of_a_redirect_cannot_ask_for_the_password(registry: Registry, tmp_path: Path) -> None:
    registry.storage = f"http://localhost:{registry.server_port}/other"
    with pytest.raises(ImageError, match="401 Unauthorized"):
        pull(registry, tmp_path)
    assert [bool(header) for header in registry.passwords] == [True, False]


@pytest.mark.parametrize("answer", [b"private", b'["private"]', b"{}", b'{"token": "private\\n"}'])
def test_an_answer_without_a_token_is_not_shown(registry: Registry, tmp_path: Path, answer: bytes) -> None:
    registry.token = answer
    with pytest.raises(ImageError, match=r"the answer of \S+ contains no valid token$"):
        pull(registry, tmp_path)


def test_a_silent_registry_delays_no_other_pull_and_can_be_left(registry: Registry, tmp_path: Path) -> None:
    store, is_asked = ImageStore(tmp_path), threading.Event()
    service, config = Images(store, tmp_path), json.dumps({"rootfs": {"diff_ids": [digest(b"slow")]}}).encode()
    manifest = {"config": {"digest": digest(config)}, "layers": [{"digest": digest(b"slow"), "size": 4}]}

    def answer(path: str) -> Answer:
        if path.endswith(digest(b"slow")):
            is_asked.set()
            return [None]
        return build_answer(config if "/blobs/" in path else json.dumps(manifest).encode())

    async def pull_from(port: int) -> str:
        image, auth = {"image": f"127.0.0.1:{port}/team/app:1"}, {"username": "reader", "password": "word"}
        return str((await service.PullImage(messages.PullImageRequest(image=image, auth=auth))).image_ref)

    async def main(port: int) -> str:
        slow = asyncio.create_task(pull_from(port))
        assert await asyncio.to_thread(is_asked.wait, 120)
        image_id = await pull_from(registry.server_port)
        store.delete_unused_layers()
        pid = Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()[-1]
        assert resource.prlimit(int(pid), resource.RLIMIT_DATA) == (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX)
        assert slow.cancel() and list(tmp_path.glob("images/.*.claim"))
        await asyncio.gather(slow, return_exceptions=True)
        return image_id

    with serve_answers(answer) as port:
        image_id = asyncio.run(main(port))
    assert [image.id for image in store.list_images()] == [image_id] and not list(tmp_path.glob("images/.*.claim"))


def test_a_large_configuration_is_read_only_for_its_containers(registry: Registry, tmp_path: Path) -> None:
    config = {"User": "app", "Env": ["A=b"] * 5000}
    registry.publish({"config": config})
    pull(registry, tmp_path)
    store = ImageStore(tmp_path)
    (image,) = store.list_images()
    assert (image.config, store.complete(image).config) == ({"User": "app"}, config)
    store.remove(image.id)
    assert not list(tmp_path.glob("images/[!.]*"))


def test_the_layers_of_a_running_pull_are_not_deleted(registry: Registry, tmp_path: Path) -> None:
    store = ImageStore(tmp_path)
    old = pull_image(store, f"127.0.0.1:{registry.server_port}/team/app:1", Credentials("reader", "word"))
    (base,) = old.layers

    def open_second() -> io.BytesIO:
        store.remove(old.id)
        store.delete_unused_layers()
        return io.BytesIO(registry.blobs[base])

    (tmp_path / "images" / ".killed.claim").write_text("left")
    (tmp_path / "layers" / "left").mkdir()
    config = json.dumps({"rootfs": {"diff_ids": [base, base]}}).encode()
    new = store.add("new:1", digest(b"manifest"), config, [Layer(base, 1, open_second)] * 2)
    assert set((tmp_path / "layers").iterdir()) == set(map(store.layer_path, new.layers))
    assert not list((tmp_path / "images").glob(".*.claim"))
