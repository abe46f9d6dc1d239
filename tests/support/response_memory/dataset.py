"""Stores the objects of a tenant and of its neighbor, and builds the tenant's requests for a case."""

import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

import orjson

from tests.support.response_memory.cases import FORMATS, JSON, LIST_VERBS, OBJECT_VERBS, Case, Shape
from tests.support.slow_clients.cases import MAPS
from tests.support.slow_clients.servers import Apiserver

NEIGHBORS_MAPS = "/api/v1/namespaces/neighbor/configmaps"
NEIGHBORS_COUNT = 17
"""With 1 MB each, the neighbor's list is larger than a quarter of a budget."""
LOG_MB = 66
"""Just below the 64 MiB of old states that the watch cache keeps. At that limit, it drops half of them."""
WRITERS_MAX = 8
"""Parallel writes share the syncs of etcd."""
MERGE_PATCH = "application/merge-patch+json"
_METADATA = f"{JSON};as=PartialObjectMetadata;g=meta.k8s.io;v=v1"
_GROUP = "example.org"


@dataclass(frozen=True)
class Request:
    method: str
    target: str
    headers: dict[str, str]
    body: bytes
    names: list[str]
    """The objects that a complete response contains."""


class Dataset:
    """The objects of one shape in the namespace `default`. The administrator writes them."""

    def __init__(self, server: Apiserver, shape: Shape) -> None:
        self.server = server
        self.shape = shape
        self.content = shape.build_content()
        self.names = [f"object-{number:05}" for number in range(shape.count)]
        self.path = f"/apis/{_GROUP}/{shape.version}/namespaces/default/things" if shape.version else MAPS
        self._revision_before = ""
        self._revision_after = ""

    def prepare(self) -> None:
        """Creates the tenants' rights, the resource and its objects."""
        self.server.grant_namespace("default")
        if self.shape.version:
            self.server.send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", _build_definition())
        self._wait_for_access(self.path, "tenant-0")
        self.create_objects()

    def prepare_neighbor(self, *, fills_log: bool) -> None:
        """Creates the neighbor's objects. If the watch cache's log is full, later writes do not add memory."""
        self.server.send("POST", "/api/v1/namespaces", {"metadata": {"name": "neighbor"}})
        self.server.grant_namespace("neighbor")
        data = {"a": "x" * 1_000_000}
        objs = ({"metadata": {"name": f"large-{number}"}, "data": data} for number in range(NEIGHBORS_COUNT))
        self._write("POST", [(NEIGHBORS_MAPS, obj) for obj in objs])
        for number in range(LOG_MB if fills_log else 0):
            self._write("PATCH", [(f"{NEIGHBORS_MAPS}/large-0", _build_label_patch(number))])

    def create_objects(self) -> None:
        self._write_round("POST", [(self.path, self._build_object(name)) for name in self.names])

    def replace_objects(self, number: int) -> None:
        """Changes a label of all objects."""
        self._write_round("PATCH", [(f"{self.path}/{name}", _build_label_patch(number)) for name in self.names])

    def build_request(self, case: Case) -> Request:
        """Returns the request of a client that starts now."""
        format = FORMATS[case.format]
        headers = {"accept": format.media_type}
        query = self._build_query(case)
        if format.kind:
            is_list = case.verb in LIST_VERBS and format.kind != "Table"
            headers["accept"] += f";as={format.kind}{'List' if is_list else ''};g=meta.k8s.io;v=v1"
        if format.kind == "Table":
            query["includeObject"] = format.included
        if "gzip" in case.options:
            headers["accept-encoding"] = "gzip"
        method, path, obj = self._build_action(case)
        if obj:
            headers["content-type"] = MERGE_PATCH if method == "PATCH" else JSON
        names = self._list_expected_names(case)
        return Request(method, f"{path}?{urlencode(query)}", headers, orjson.dumps(obj) if obj else b"", names)

    def _build_action(self, case: Case) -> tuple[str, str, object]:
        """Returns the method, the path and the body."""
        object_path = f"{self.path}/{self.names[0]}"
        match case.verb:
            case "get":
                return "GET", object_path, None
            case "create":
                return "POST", self.path, self._build_object("new")
            case "update":
                return "PUT", object_path, orjson.loads(self.server.send("GET", object_path))
            case "patch":
                return "PATCH", object_path, _build_label_patch(0)
        return "DELETE" if case.verb == "deletecollection" else "GET", self.path, None

    def _build_query(self, case: Case) -> dict[str, str]:
        initial_events = {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan"}
        parameters = {
            "list-exact": {"resourceVersion": self._revision_after, "resourceVersionMatch": "Exact"},
            "watch": {"watch": "1"},
            "watch-list": {"watch": "1", "allowWatchBookmarks": "true", **initial_events},
            "watch-old": {"watch": "1", "resourceVersion": self._revision_before},
            "watch-new": {"watch": "1", "resourceVersion": self._revision_after},
            "pretty": {"pretty": "true"},
            "selector": {"labelSelector": "!last"},
            "limit": {"limit": str(self._compute_limit())},
            "dry": {"dryRun": "All"},
        }
        query: dict[str, str] = {}
        for word in (case.verb, *case.options):
            query |= parameters.get(word, {})
        if case.verb == "list-continued":
            query["continue"] = self._read_list_metadata()["continue"]
        return query

    def _list_expected_names(self, case: Case) -> list[str]:
        if case.verb in OBJECT_VERBS:
            return ["new"] if case.verb == "create" else self.names[:1]
        names = self.names[:-1] if "selector" in case.options else self.names
        names = names[1:] if case.verb == "list-continued" else names
        return names[: self._compute_limit()] if "limit" in case.options else names

    def _compute_limit(self) -> int:
        return self.shape.count * 7 // 8

    def _build_object(self, name: str) -> dict[str, Any]:
        labels = {"last": "true"} if name == self.names[-1] else {}
        metadata = {**self.content.get("metadata", {}), "name": name, "labels": labels}
        if self.shape.version:
            return {
                **self.content,
                "apiVersion": f"{_GROUP}/{self.shape.version}",
                "kind": "Thing",
                "metadata": metadata,
            }
        return {**self.content, "metadata": metadata}

    def _read_list_metadata(self) -> dict[str, str]:
        """Returns the metadata of a page with one object."""
        return dict(orjson.loads(self.server.send("GET", f"{self.path}?limit=1"))["metadata"])

    def _write_round(self, method: str, writes: list[tuple[str, Any]]) -> None:
        """Writes all objects, and notes the revisions. One more write turns the last of them into an old one."""
        self._revision_before = self._read_list_metadata()["resourceVersion"]
        self._write(method, writes)
        self._revision_after = self._read_list_metadata()["resourceVersion"]
        self.server.send("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"generateName": "a"}})

    def _write(self, method: str, writes: list[tuple[str, Any]]) -> None:
        """Sends each body to its path. Raises OSError."""
        content_type = MERGE_PATCH if method == "PATCH" else JSON
        headers = {"Authorization": "Bearer admin", "Content-Type": content_type, "Accept": _METADATA}

        def write_part(part: Iterable[tuple[str, Any]]) -> None:
            with closing(self.server.connect()) as connection:
                for path, body in part:
                    connection.request(method, path, orjson.dumps(body), headers)
                    response = connection.getresponse()
                    text = response.read()
                    if response.status >= 300:
                        raise OSError(f"{method} {path}: {response.status} {text[:200]!r}")

        # Large objects get one writer, so that the writes need little memory.
        writers = min(WRITERS_MAX, 1 + len(writes) // 200)
        with ThreadPoolExecutor(writers) as threads:
            list(threads.map(write_part, [writes[start::writers] for start in range(writers)]))

    def _wait_for_access(self, path: str, user: str) -> None:
        for _ in range(600):
            with suppress(OSError):
                self.server.send("GET", path, user=user)
                return
            time.sleep(0.05)
        self.server.send("GET", path, user=user)


def _build_label_patch(number: int) -> dict[str, Any]:
    return {"metadata": {"labels": {"round": str(number)}}}


def _build_definition() -> dict[str, Any]:
    """Returns a CustomResourceDefinition that stores any content as v1, and also serves it as v2."""
    version = {
        "served": True,
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
        "additionalPrinterColumns": [{"name": "Text", "type": "string", "jsonPath": ".spec.text"}],
    }
    spec = {
        "group": _GROUP,
        "scope": "Namespaced",
        "names": {"plural": "things", "kind": "Thing"},
        "versions": [{**version, "name": "v1", "storage": True}, {**version, "name": "v2", "storage": False}],
    }
    return {"metadata": {"name": f"things.{_GROUP}"}, "spec": spec}
