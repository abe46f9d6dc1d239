"""Generates cases with a large query parameter or header, for each verb and each connection to a pod or a Service.

The apiserver's OpenAPI document names the parameters of the verbs. A table lists the others.
"""

from collections.abc import Callable, Hashable, Iterator, Mapping
from typing import NamedTuple
from urllib.parse import quote

import orjson

from k8sfromscratch.api.openapi.documents import build_openapi_v3
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.component_base.http.reader import HEAD_MAX_BYTES
from tests.support.recorded.generated import NAMESPACE
from tests.support.tenant.cases import JSON, MERGE, NAME, Answer, Send
from tests.support.tenant.namespace import Rights
from tests.support.tenant.subresources import CONNECTIONS, METHODS, SEEDS, create_target, name_request

SIZE_BYTES_MAX = HEAD_MAX_BYTES - 2048
"""The largest parameter with which the apiserver still reads a request."""

_STREAMS = ("container", "stdin", "stdout", "stderr", "tty")
_UNPUBLISHED: Mapping[str, tuple[str, ...]] = {
    "get": ("resourceVersion", "pretty", "includeObject", "timeout"),
    "list": ("includeObject",),
    "log": (
        *("container", "follow", "previous", "timestamps", "tailLines", "limitBytes", "sinceSeconds", "sinceTime"),
        *("stream", "insecureSkipTLSVerifyBackend"),
    ),
    "exec": (*_STREAMS, "command"),
    "attach": _STREAMS,
    "portforward": ("ports",),
    "proxy": ("path",),
}
"""The parameters that `_read_published` does not return, by verb or subresource."""
_HEADERS: Mapping[str, tuple[str, ...]] = {
    "get": ("accept", "accept-encoding", "user-agent", "impersonate-user", "impersonate-group", "impersonate-extra-a"),
    "create": ("content-type", "user-agent"),
    "exec": ("sec-websocket-protocol", "x-stream-protocol-version"),
    "proxy": ("connection", "x-forwarded-for"),
}
_UPGRADE = {"connection": "Upgrade", "upgrade": "SPDY/3.1", "x-stream-protocol-version": "v4.channel.k8s.io"}
_WEBSOCKET = {"upgrade": "websocket", "sec-websocket-version": "13", "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ=="}

Shape = Callable[[int], str]
"""Returns the item with a number. The value of a parameter is the concatenation of such items."""
_SHAPES: Mapping[str, Shape] = {
    "letters": lambda number: "a",
    "digits": lambda number: "1",
    "other digits": lambda number: "²",
    "signs": lambda number: "-",
    "list": lambda number: f"{',' if number else ''}{number}",
}
_SPECIAL_SHAPES: Mapping[str, Mapping[str, Shape]] = {
    "labelSelector": {
        "equalities": lambda number: f"{',' if number else ''}a{number}!=b",
        "one key": lambda number: f"{',' if number else ''}a!=b{number}",
        "sets": lambda number: f"{',' if number else ''}a{number} notin (a,b)",
        "open set": lambda number: f",b{number}" if number else "a in (b",
    },
    "fieldSelector": {
        "terms": lambda number: f"{',' if number else ''}metadata.name!=a{number}",
        "escapes": lambda number: "\\," if number else "metadata.name=",
    },
    "accept": {"types": lambda number: f"a/b{number};q=0.{number},", "options": lambda number: f";a{number}=b"},
}
_REPEATED = "repeated"
"""The shape of a parameter that occurs many times."""


class ParameterCase(NamedTuple):
    """One query parameter or header of a request in one shape."""

    resource: Resource
    subresource: str
    verb: str
    name: str
    shape: str
    is_header: bool

    def __str__(self) -> str:
        return f"{name_request(self.resource, self.subresource, self.verb)} {self.name} ({self.shape})"

    @property
    def subject(self) -> Hashable:
        return self.subresource or self.verb, self.name, self.shape

    def play(self, size_bytes: int, send: Send) -> dict[str, Answer]:
        headers, body = {"content-type": MERGE if self.verb == "patch" else JSON}, b""
        query = {"watch": "watch=true", "exec": "stdout=true&command=a", "attach": "stdout=true"}
        parts = [query.get(self.subresource or self.verb, "")]
        if self.subresource in ("attach", "exec", "portforward"):
            headers |= _UPGRADE | (_WEBSOCKET if self.name == "sec-websocket-protocol" else {})
        elif self.verb in ("create", "update", "patch"):
            body = orjson.dumps({**SEEDS[self.resource.kind][0], "metadata": {"name": NAME}})
        if self.is_header:
            if self.name.startswith("impersonate-"):
                headers["impersonate-user"] = f"system:serviceaccount:{NAMESPACE}:default"
            headers[self.name] = self._build_value(size_bytes, str)
        elif self.shape == _REPEATED:
            parts += [f"{self.name}=1"] * (size_bytes // (len(self.name) + 3))
        else:
            parts.append(f"{self.name}={self._build_value(size_bytes, quote)}")
        if self.verb == "deletecollection":
            body = b'{"dryRun":["All"]}'  # the case can replace the selector that protects the other objects
        with create_target(self.resource, self.subresource, self.verb, send) as target:
            path, _, usual = target.partition("?")
            path += "/" if self.subresource == "proxy" else ""
            parts += () if usual.startswith(f"{self.name}=") else (usual,)
            answer = send(METHODS.get(self.verb, "GET"), f"{path}?{'&'.join(filter(None, parts))}", headers, body)
        # The proxy's last step finds no server. That is no failure of the apiserver.
        is_missing = b"simulated pod" in answer.body or b"no endpoints" in answer.body
        return {"request": answer._replace(status=404) if is_missing else answer}

    def _build_value(self, size_bytes: int, escape: Callable[[str], str]) -> str:
        build_item, items, length = {**_SHAPES, **_SPECIAL_SHAPES.get(self.name, {})}[self.shape], list[str](), 0
        while length < size_bytes:
            items.append(escape(build_item(len(items))))
            length += len(items[-1].encode())
        return "".join(items)


def generate_parameter_cases(rights: Rights) -> Iterator[ParameterCase]:
    """Yields the cases of each verb for pods, and of each connection that the tenant may open."""
    published = _read_published()
    for (resource, subresource), verbs in rights.items():
        if subresource in CONNECTIONS:
            verbs = ("get",)
        elif (resource, subresource) != (PODS, ""):
            continue
        for verb in verbs:
            key = subresource or verb
            for name in (*published.get(key, ()), *_UNPUBLISHED.get(key, ())):
                for shape in (*_SHAPES, *_SPECIAL_SHAPES.get(name, ()), _REPEATED):
                    yield ParameterCase(resource, subresource, verb, name, shape, is_header=False)
            for name in _HEADERS.get(key, ()):
                for shape in (*_SHAPES, *_SPECIAL_SHAPES.get(name, ())):
                    yield ParameterCase(resource, subresource, verb, name, shape, is_header=True)


def _read_published() -> dict[str, list[str]]:
    """Returns the query parameters of pods by verb."""
    verbs, found = {"post": "create", "put": "update"}, dict[str, list[str]]()
    paths = build_openapi_v3("", "v1")["paths"]
    for path in (PODS.path("{namespace}"), PODS.path("{namespace}", "{name}")):
        for operation in paths[path].values():
            if isinstance(operation, dict):
                action: str = operation["x-kubernetes-action"]
                found[verbs.get(action, action)] = [each["name"] for each in operation.get("parameters", ())]
    return {**found, "watch": found["list"], "deletecollection": [*found["delete"], "labelSelector", "fieldSelector"]}
