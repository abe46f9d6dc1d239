"""The images and the registry of a hostile tenant: each list, map and string of the documents, layers and answers.

    index ─► manifest ─► configuration, layers          each request first gets 401, and then a token

Each case has two targets. `pull` is the work of the native runtime's pull. `node` is the work of the services: the
runtime answers CRI, and the kubelet builds the node's status from the list of images.
"""

import copy
import json
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import orjson

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.components.cri_dockerd.docker_state import convert_image
from k8sfromscratch.components.cri_native.images import Images
from k8sfromscratch.components.kubelet.node.node_object import _list_images
from k8sfromscratch.native_runtime.documents import INDEX_TYPES, Digest
from k8sfromscratch.native_runtime.images import ARCHITECTURE, ImageError, ImageStore
from k8sfromscratch.native_runtime.registry import pull_image
from k8sfromscratch.node_interfaces.cri import cri_convert
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from tests.support.hostile_node import layers
from tests.support.hostile_node.cases import Case, Work, repeat
from tests.support.hostile_node.servers import SHAPES, Answer, build_answer, serve_answers

ERROR_BYTES_MAX = 8000
"""gRPC sends an error in a header, and clients reject larger ones."""
STATUS_BYTES_MAX = 8000
"""For one image in the node's status."""

Place = tuple[str | int, ...]
Registry = dict[str, Answer]
"""The answers by the last name of the path, and by `challenge` that before the token."""
Change = Callable[[str, Any], Any]
"""Receives the name of a document and its content, and returns the content to publish."""

_EMPTY = layers.build_layer("zeros", 0)
_PLATFORM = {"os": "linux", "architecture": ARCHITECTURE, "variant": "v1", "os.features": ["a"]}
_DEFAULTS = {
    "User": "app",
    "WorkingDir": "/",
    "StopSignal": "SIGTERM",
    "Env": ["A=b"],
    "Entrypoint": ["a"],
    "Cmd": ["a"],
    "Labels": {"a": "b"},
    "Volumes": {"/a": {}},
    "ExposedPorts": {"80/tcp": {}},
}
_ODD: dict[str, object] = {"null": None, "number": -(10**30), "surrogate": "\ud800", "superscript": "²", "list": [[]]}
_UNAUTHORIZED = b"HTTP/1.1 401 Unauthorized\r\nWWW-Authenticate: Bearer "
_REALM = b'realm="http://127.0.0.1:PORT/token",'
_CHALLENGES = {"letters": b"a", "parameters": b'a="b",', "quotes": b'a="', "spaces": b" "}


def build_registry(change: Change = lambda _, document: document, *blobs: tuple[bytes, bytes]) -> Registry:
    """Returns the answers for the tag `1`. `blobs` are layers from `layers.build_layer`."""
    registry: Registry = {"token": build_answer(json.dumps(change("token", {"token": "t"})).encode())}

    def publish(content: bytes) -> dict[str, Any]:
        registry[Digest.of(content)] = build_answer(content)
        described = {"mediaType": "a", "urls": ["a"], "annotations": {"a": "b"}}
        return {"digest": Digest.of(content), "size": len(content), **described}

    def publish_document(name: str, **fields: Any) -> dict[str, Any]:
        return publish(json.dumps(change(name, fields)).encode())

    blobs = blobs or (_EMPTY,)
    rootfs = {"type": "layers", "diff_ids": [Digest.of(archive) for archive, _ in blobs]}
    config = publish_document("configuration", config=_DEFAULTS, rootfs=rootfs, history=[{"created_by": "a"}])
    manifest = publish_document("manifest", mediaType="a", config=config, layers=[publish(blob) for _, blob in blobs])
    index = publish_document("index", mediaType=INDEX_TYPES[0], manifests=[manifest | {"platform": _PLATFORM}])
    return registry | {
        "1": registry[index["digest"]],
        "challenge": build_answer(b"", _UNAUTHORIZED + _REALM + b"\r\n"),
    }


def _list_places(value: Any, place: Place = ()) -> Iterator[tuple[Place, Any]]:
    yield place, value
    if isinstance(value, dict | list):
        for step, child in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _list_places(child, (*place, step))


def _list_shapes(value: Any) -> Sequence[str]:
    growing = ("items", "nested") if isinstance(value, dict | list) else ("letters", "digits")
    return (*growing, *_ODD)


def _grow(value: Any, shape: str, size_bytes: int) -> Any:
    if shape in _ODD:
        return _ODD[shape]
    if shape == "nested":
        return [[[[[]]]]] * (size_bytes // 10)
    if shape != "items":
        return ("a" if shape == "letters" else "1") * size_bytes
    if isinstance(value, list):
        return value * (size_bytes // len(json.dumps(value)) + 1)
    return value | {f"k{number}": "v" for number in range(size_bytes // 14)}


def _replace(document: Any, place: Place, shape: str, size_bytes: int) -> Any:
    if not place:
        return _grow(document, shape, size_bytes)
    changed = copy.copy(document)
    changed[place[0]] = _replace(document[place[0]], place[1:], shape, size_bytes)
    return changed


def _change_document(wanted: str, place: Place, shape: str, size_bytes: int) -> Registry:
    return build_registry(lambda name, fields: _replace(fields, place, shape, size_bytes) if name == wanted else fields)


def _change_answer(step: str, shape: str, size_bytes: int) -> Registry:
    registry = build_registry()
    return registry | {Digest.of(_EMPTY[1]) if step == "layer" else step: SHAPES[shape](size_bytes)}


def _change_challenge(part: bytes, size_bytes: int) -> Registry:
    """The header is folded, because one line may have 64 KiB."""
    lines = repeat(repeat(part, min(size_bytes, 60_000)) + b"\r\n ", size_bytes)
    return build_registry() | {"challenge": build_answer(b"", _UNAUTHORIZED + _REALM + lines + b"a\r\n")}


def _change_layer(shape: str, size_bytes: int) -> Registry:
    return build_registry(lambda _, document: document, layers.build_layer(shape, size_bytes))


def _add_layers(size_bytes: int) -> Registry:
    return build_registry(lambda _, document: document, *[_EMPTY] * (size_bytes // 1024 + 1))


def _list_registries() -> Iterator[tuple[str, Callable[[int], Registry]]]:
    documents: dict[str, Any] = {}
    build_registry(documents.setdefault)
    for name, document in documents.items():
        for place, value in _list_places(document):
            for shape in _list_shapes(value):
                yield f"{'.'.join(map(str, (name, *place)))} ({shape})", partial(_change_document, name, place, shape)
    for step in ("challenge", "token", "1", "layer"):
        for shape in SHAPES:
            yield f"answer for {'tag' if step == '1' else step} ({shape})", partial(_change_answer, step, shape)
    for shape, part in _CHALLENGES.items():
        yield f"WWW-Authenticate ({shape})", partial(_change_challenge, part)
    for shape in (*layers.ARCHIVES, *layers.COMPRESSIONS):
        yield f"layer ({shape})", partial(_change_layer, shape)
    yield "layers (many)", _add_layers


@asynccontextmanager
async def serve_registry(registry: Registry) -> AsyncIterator[str]:
    """Yields the name of the image."""
    is_first = True

    def find_answer(path: str) -> Answer:
        nonlocal is_first
        name, is_first = "challenge" if is_first else path.partition("?")[0].rpartition("/")[2], False
        answer = registry.get(name) or registry.get("1", ())
        if name == "challenge" and answer and answer[0] is not None:
            return [answer[0].replace(b"PORT", b"%d" % port), *answer[1:]]
        return answer

    with serve_answers(find_answer) as port:
        yield f"127.0.0.1:{port}/app:1"


@asynccontextmanager
async def _prepare_pull(build: Callable[[int], Registry], size_bytes: int, root: Path) -> AsyncIterator[Work]:
    async def work() -> None:
        with suppress(ImageError):
            pull_image(ImageStore(root), name)

    async with serve_registry(build(size_bytes)) as name:
        yield work


@asynccontextmanager
async def _prepare_node(build: Callable[[int], Registry], size_bytes: int, root: Path) -> AsyncIterator[Work]:
    service = Images(ImageStore(root), root)

    async def work() -> None:
        try:
            await service.PullImage(messages.PullImageRequest(image={"image": name}))
        except Rejected as error:
            assert "has ended with" not in str(error), str(error)
            assert len(str(error).encode()) <= ERROR_BYTES_MAX, "the error is too long for gRPC"
        await service.ImageStatus(messages.ImageStatusRequest(image={"image": name}, verbose=True))
        await service.ImageFsInfo(messages.ImageFsInfoRequest())
        _check_node_status(await service.ListImages(messages.ListImagesRequest()))
        await service.RemoveImage(messages.RemoveImageRequest(image={"image": name}))

    async with serve_registry(build(size_bytes)) as name:
        yield work


def _check_node_status(listed: Any) -> None:
    for entry in _list_images([cri_convert.image(item) for item in listed.images]):
        assert 0 <= entry["sizeBytes"] < 2**63, "the apiserver rejects the node's status"
        assert len(orjson.dumps(entry)) <= STATUS_BYTES_MAX, "the node's status grows with the image"


_DOCKER_IMAGES: dict[str, Callable[[int], dict[str, Any]]] = {
    "many tags": lambda n: {"RepoTags": [f"example.com/{'a' * 200}:{i}" for i in range(n // 220)]},
    "many digests": lambda n: {"RepoDigests": [f"example.com/{'a' * 140}@sha256:{i:064}" for i in range(n // 220)]},
    "long host": lambda n: {"RepoTags": [f"a.b:{'0' * n}/a:1"]},
    "long path": lambda n: {"RepoTags": [f"{'a-' * (n // 2)}a:1"]},
    "long user": lambda n: {"Config": {"User": "1" * n}},
    "large size": lambda n: {"Size": 2**63},
    "negative size": lambda n: {"Size": -1},
}
"""What dockerd can report. The sizes of its store for containerd's images are sums of numbers from manifests."""


@asynccontextmanager
async def _prepare_docker(shape: str, size_bytes: int, root: Path) -> AsyncIterator[Work]:
    image = {"Id": "1", "RepoTags": ["a:1"], "RepoDigests": None, "Size": 1} | _DOCKER_IMAGES[shape](size_bytes)

    async def work() -> None:
        _check_node_status(messages.ListImagesResponse(images=[convert_image(image)]))

    yield work


def generate_cases() -> Iterator[Case]:
    for name, build in _list_registries():
        yield Case(f"pull: {name}", partial(_prepare_pull, build), is_alone=True)
        yield Case(f"node: {name}", partial(_prepare_node, build))
    for shape in _DOCKER_IMAGES:
        yield Case(f"docker: image ({shape})", partial(_prepare_docker, shape))
