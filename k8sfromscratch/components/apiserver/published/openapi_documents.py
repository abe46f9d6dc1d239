"""OpenAPI documents: the schemas of all served resources.

    /openapi/v2                  one document with all schemas
    /openapi/v3                  index of the documents below. Their URLs contain a hash, so that clients can cache them.
    /openapi/v3/apis/apps/v1     the schemas of one group version
    /openapi/v3/apis/apps        one path that belongs to no group version

Most commands of kubectl read one of them, and building one can take seconds on a slow machine. Each document is built
in a thread at the first request. It is cached until its custom resources change, compressed to a tenth of its size: 1 MB
for all. The builders are also imported at the first request.
"""

import gzip
import hashlib
from collections.abc import Callable, Mapping
from typing import Any

import orjson

from k8sfromscratch.api.errors import NotAcceptable, NotFound
from k8sfromscratch.api.openapi import protobuf as openapi_protobuf
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.long_work import offload
from k8sfromscratch.components.apiserver.aggregation.proxy import Aggregation
from k8sfromscratch.components.apiserver.requests.accept import parse
from k8sfromscratch.components.apiserver.requests.responses import accepts_gzip
from k8sfromscratch.components.apiserver.store.catalog import Catalog

_JSON_TYPES = frozenset({"application/json", "*/*", "application/*"})
_PROTOBUF_V2, _PROTOBUF_V3 = (
    f"application/com.github.proto-openapi.spec.{name}.v1.0+protobuf" for name in ("v2", "v3")
)
"""Clients also ask for `@v1.0`, but cannot parse that in a response, because it is not a valid media type."""
_ROOT = "/openapi/v3"
# The content of a URL with the correct hash never changes.
_FOREVER = "public, immutable, max-age=31536000"


_CustomSchemas = list[tuple[Resource, Mapping[str, Any]]]
"""Custom resources and their schemas."""


@record
class _Document:
    hash: str
    compressed: bytes


@record
class _Recipe:
    """How a document is built from the resources of one moment, and the cache for that moment."""

    cache: dict[str, _Document]
    key: str
    build: Callable[[], bytes]

    async def find(self) -> _Document:
        return self.cache.get(self.key) or await offload(self._build_once)

    def _build_once(self) -> _Document:
        """Stores the result in the thread, so that a client that has given up finds it at its next attempt."""
        if self.key not in self.cache:
            body = self.build()
            digest = hashlib.sha256(body).hexdigest().upper()
            self.cache[self.key] = _Document(digest, gzip.compress(body, compresslevel=1, mtime=0))
        return self.cache[self.key]


class OpenApiDocuments:
    def __init__(self, catalog: Catalog, aggregation: Aggregation) -> None:
        self._catalog, self._aggregation = catalog, aggregation
        self._built_in: dict[str, _Document] = {}
        """Documents without custom resources, by their paths below /openapi/v3/."""
        self._custom: dict[str, _Document] = {}
        """All others, with `v2`, and `v2.pb` for protobuf. A change replaces the dict, since threads may still fill it."""
        self._cached_changes = -1

    async def respond(self, request: Request) -> Response:
        """Returns the document of a path under /openapi. Raises NotFound, NotAcceptable."""
        if self._cached_changes != self._catalog.changes:
            self._custom, self._cached_changes = {}, self._catalog.changes
        if request.path == "/openapi/v2" and _prefers_protobuf(request, _PROTOBUF_V2):
            document = await self._plan_v2("v2.pb", openapi_protobuf.encode).find()
            return _build_response(request, document, _PROTOBUF_V2)
        is_protobuf = request.path.startswith(_ROOT) and _prefers_protobuf(request, _PROTOBUF_V3)
        if not is_protobuf:
            _require_json(request)
        if request.path == "/openapi/v2":
            return _build_response(request, await self._plan_v2("v2", orjson.dumps).find())
        if request.path.removesuffix("/") == _ROOT:
            return Response(200, orjson.dumps(await self._build_index()))
        path = request.path.removeprefix(f"{_ROOT}/")
        contents = self._find_contents().get(path)
        recipe = self._plan_v3(*contents) if contents else self._plan_roots().get(path)
        if recipe is None:
            raise NotFound("the server could not find the requested resource")
        if is_protobuf:
            from k8sfromscratch.api.openapi.protobuf_v3 import encode

            build_json = recipe.build
            recipe = _Recipe(recipe.cache, f"{path}.pb", lambda: encode(orjson.loads(build_json())))
        return _build_response(request, await recipe.find(), _PROTOBUF_V3 if is_protobuf else "application/json")

    def _find_contents(self) -> dict[str, tuple[str, str, _CustomSchemas]]:
        """Returns the group, the version and the custom resources of each document, by its path."""
        contents: dict[str, tuple[str, str, _CustomSchemas]] = {}
        for served in self._catalog:
            group, version = served.resource.group, served.resource.version
            _, _, customs = contents.setdefault(_build_path(group, version), (group, version, []))
            if served.custom is not None:
                customs.append((served.resource, served.custom.schema.raw))
        return contents

    async def _build_index(self) -> dict[str, Any]:
        recipes = {path: self._plan_v3(*contents) for path, contents in sorted(self._find_contents().items())}
        paths = {}
        for path, recipe in (recipes | self._plan_roots()).items():
            paths[path] = {"serverRelativeURL": f"{_ROOT}/{path}?hash={(await recipe.find()).hash}"}
        return {"paths": {**self._aggregation.openapi_index(), **paths}}

    def _plan_roots(self) -> dict[str, _Recipe]:
        from k8sfromscratch.api.openapi.documents import build_v3_document
        from k8sfromscratch.api.openapi.operations import build_root_paths

        def plan(path: str, item: Mapping[str, Any]) -> _Recipe:
            return _Recipe(
                self._built_in, path.strip("/"), lambda: orjson.dumps(build_v3_document({path: item}, (), {}))
            )

        groups = sorted({served.resource.group for served in self._catalog if served.custom is None})
        return {path.strip("/"): plan(path, item) for path, item in build_root_paths(groups).items()}

    def _plan_v2(self, key: str, encode: Callable[[Mapping[str, Any]], bytes]) -> _Recipe:
        from k8sfromscratch.api.openapi import documents as openapi

        customs = [(served.resource, served.custom.schema.raw) for served in self._catalog if served.custom is not None]
        betas = [each.resource for each in self._catalog if each.custom is None and "beta" in each.resource.version]
        return _Recipe(self._custom, key, lambda: encode(openapi.build_openapi_v2(customs, betas)))

    def _plan_v3(self, group: str, version: str, customs: _CustomSchemas) -> _Recipe:
        from k8sfromscratch.api.openapi import documents as openapi

        return _Recipe(
            self._custom if customs else self._built_in,
            _build_path(group, version),
            lambda: orjson.dumps(openapi.build_openapi_v3(group, version, customs)),
        )


def _build_response(request: Request, document: _Document, content_type: str = "application/json") -> Response:
    headers = {"ETag": f'"{document.hash}"', "Vary": "Accept, Accept-Encoding"}
    if request.arg("hash") == document.hash:
        headers["Cache-Control"] = _FOREVER
    if request.headers.get("if-none-match") == f'"{document.hash}"':
        return Response(304, b"", content_type, headers)
    if accepts_gzip(request):
        return Response(200, document.compressed, content_type, {**headers, "Content-Encoding": "gzip"})
    return Response(200, gzip.decompress(document.compressed), content_type, headers)


def _list_accepted(request: Request) -> list[str]:
    """Returns the media types of the Accept header, with the most preferred one first."""
    return [f"{clause.type}/{clause.subtype}" for clause in parse(request.headers.get("accept") or "*/*")]


def _build_path(group: str, version: str) -> str:
    return f"apis/{group}/{version}" if group else f"api/{version}"


def _prefers_protobuf(request: Request, protobuf_type: str) -> bool:
    accepted = (media_type.replace("@", ".") for media_type in _list_accepted(request))
    return next((each for each in accepted if each in _JSON_TYPES or each == protobuf_type), "") == protobuf_type


def _require_json(request: Request) -> None:
    if not any(media_type in _JSON_TYPES for media_type in _list_accepted(request)):
        raise NotAcceptable("only the following media types are accepted: application/json")
