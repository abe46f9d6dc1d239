"""A small synchronous client of the Kubernetes API. It loads in a fraction of the time of `k8sfromscratch.client`, and
needs no event loop, so the control host also uses it inside pyinfra.
"""

import base64
import contextlib
import http.client
import json
import os
import tempfile
import time
import urllib.parse
import weakref
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

import yaml

from k8sfromscratch.component_base.tls.lenient import create_default_context
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.errors import ApiFailure, ToolError
from k8sfromscratch.machine_tool.waiting import TIMEOUT_FACTOR

ANSWER_S = 30 * TIMEOUT_FACTOR
REUSE_S = min(TIMEOUT_FACTOR, 10)
"""A handshake costs more than a request. But after a longer pause, the server may have closed the connection."""
EXEC_PROTOCOL = "v4.channel.k8s.io"
STDOUT = 1
STDERR = 2
STATUS = 3
"""The first byte of each message is the number of its channel."""
Object = dict[str, Any]


class Reader(Protocol):
    """All that a diagnosis needs of a client: `Api` on a master, or the user's own client for `kfs status`."""

    def list_items(self, path: str) -> list[Object]:
        """Returns the objects at a path, which can have a query."""


class Api:
    """A client for the first cluster of a kubeconfig with a client certificate or a token."""

    def __init__(
        self, kubeconfig: Path, timeout_s: float = ANSWER_S, *, host: str = "", url: str = "", person: str = ""
    ) -> None:
        """`url` replaces the kubeconfig's server, and `host` only its address.

        The super-administrator can impersonate a `person` with its own rights. The audit log then has both names.
        """
        (config,) = read_manifests(kubeconfig.read_text())
        cluster = config["clusters"][0]["cluster"]
        user = config["users"][0]["user"]
        server = urllib.parse.urlsplit(url or cluster["server"])
        tls = create_default_context(cadata=_decode(cluster["certificate-authority-data"]))
        self._headers = {"Authorization": f"Bearer {user['token']}"} if "token" in user else {}
        if not self._headers:
            with tempfile.NamedTemporaryFile("w") as pair:
                pair.write(_decode(user["client-certificate-data"]) + _decode(user["client-key-data"]))
                pair.flush()
                tls.load_cert_chain(pair.name)
        if person:
            self._headers |= {"Impersonate-User": person, "Impersonate-Group": "system:masters"}
        # Unlike urllib, this ignores the machine's HTTP proxy, which does not reach the cluster.
        self._connection = http.client.HTTPSConnection(
            host or str(server.hostname), server.port, timeout=timeout_s, context=tls
        )
        weakref.finalize(self, self._connection.close)
        self._prefix = server.path.rstrip("/")
        self._answered_s = 0.0
        self._plurals: dict[tuple[str, str], tuple[str, bool]] = {}
        self._discovered: set[str] | None = None

    def request(self, method: str, path: str, body: Any = None, content_type: str = "") -> Any:
        """Returns the parsed JSON of the response, or None for 404. A PATCH is a merge patch by default.

        Raises ApiFailure, and OSError if the apiserver does not respond.
        """
        text = self.request_text(method, path, body, content_type)
        return None if text is None else json.loads(text)

    def request_text(self, method: str, path: str, body: Any = None, content_type: str = "") -> str | None:
        content_type = content_type or ("application/merge-patch+json" if method == "PATCH" else "application/json")
        data = None if body is None else json.dumps(body).encode()
        if time.monotonic() - self._answered_s > REUSE_S:
            self._connection.close()  # the request opens another one
        try:
            self._connection.request(method, self._prefix + path, data, {"Content-Type": content_type, **self._headers})
            answer = self._connection.getresponse()
            text = answer.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            raise OSError(f"{method} {path.partition('?')[0]}: {error}") from error
        self._answered_s = time.monotonic()
        if answer.status == 404:
            return None
        if answer.status < 300:
            return text
        fields = []
        with contextlib.suppress(ValueError, KeyError, TypeError):
            status = json.loads(text)
            text = status["message"]
            fields = [cause["field"] for cause in status["details"]["causes"] if "field" in cause]
        raise ApiFailure(answer.status, text, f"{method} {path.partition('?')[0]}", fields)

    def execute(self, pod: str, command: Sequence[str], container: str = "") -> str:
        """Runs a command in the pod with this path, and returns its output. Raises ToolError and OSError."""
        from wsproto import ConnectionType, WSConnection, events

        fields = {"command": command, "container": [container] if container else [], "stdout": "true", "stderr": "true"}
        query = urllib.parse.urlencode(fields, doseq=True)
        headers = [(name.encode(), value.encode()) for name, value in self._headers.items()]
        opening = events.Request(
            self._connection.host, f"{self._prefix}{pod}/exec?{query}", [], headers, [EXEC_PROTOCOL]
        )
        protocol = WSConnection(ConnectionType.CLIENT)
        message = b""
        channels = dict.fromkeys(range(4), b"")
        self._connection.close()
        with contextlib.closing(self._connection):
            self._connection.send(protocol.send(opening))
            while not channels[STATUS] and (data := self._connection.sock.recv(65536)):
                protocol.receive_data(data)
                for event in protocol.events():
                    if isinstance(event, events.RejectData):
                        raise ToolError(event.data.decode(errors="replace") or "the apiserver rejects the request")
                    if (
                        isinstance(event, events.BytesMessage)
                        and (message := message + event.data)
                        and event.message_finished
                    ):
                        channels[message[0]] = channels[message[0]] + message[1:]
                        message = b""
        if b'"Success"' not in channels[STATUS]:
            raise ToolError(
                (channels[STDERR] or channels[STATUS]).decode(errors="replace") or "the stream has ended early"
            )
        return channels[STDOUT].decode(errors="replace")

    def list_items(self, path: str) -> list[Object]:
        return self.request("GET", path)["items"] or []

    def wait_for_event(self, path: str) -> None:
        """Returns when the watch at this path has sent an event, or has ended. Raises ApiFailure and OSError."""
        try:
            with contextlib.closing(self._connection):
                self._connection.request("GET", self._prefix + path, None, self._headers)
                answer = self._connection.getresponse()
                line = answer.readline()
        except (OSError, http.client.HTTPException) as error:
            raise OSError(f"GET {path.partition('?')[0]}: {error}") from error
        if answer.status >= 300:
            raise ApiFailure(answer.status, line.decode(errors="replace"))

    def collection(self, manifest: Mapping[str, Any]) -> str | None:
        """Returns the path of the collection for objects of this kind, or None if the apiserver does not serve it."""
        version = manifest["apiVersion"]
        kind = manifest["kind"]
        root = f"/apis/{version}" if "/" in version else f"/api/{version}"
        if (version, kind) not in self._plurals and version not in (self._discovered or ()):
            for resource in (self.request("GET", root) or {"resources": []})["resources"]:
                if "/" not in resource["name"]:
                    self._plurals[version, resource["kind"]] = resource["name"], resource["namespaced"]
            if self._discovered is not None:
                self._discovered.add(version)
        if (version, kind) not in self._plurals:
            return None
        plural, namespaced = self._plurals[version, kind]
        namespace = f"/namespaces/{manifest['metadata'].get('namespace', 'default')}" if namespaced else ""
        return f"{root}{namespace}/{plural}"

    @contextlib.contextmanager
    def discovering_once(self) -> Iterator[None]:
        """In the block, an unknown kind costs one request, and not one for each of its objects."""
        outer = self._discovered
        self._discovered = set() if outer is None else outer
        try:
            yield
        finally:
            self._discovered = outer

    def locate(self, manifest: Mapping[str, Any]) -> str | None:
        """Returns the path of the object, or None if the apiserver does not serve its kind."""
        collection = self.collection(manifest)
        return collection and f"{collection}/{urllib.parse.quote(manifest['metadata']['name'], safe=':')}"

    def get(self, manifest: Mapping[str, Any]) -> Object | None:
        """Returns the live object of a manifest, or None if it does not exist."""
        path = self.locate(manifest)
        return self.request("GET", path) if path else None

    def list_contents(self, namespace: str) -> Iterator[Object]:
        """Yields the objects that the deletion of a namespace would delete."""
        for version in (
            "v1",
            *(group["preferredVersion"]["groupVersion"] for group in self.request("GET", "/apis")["groups"]),
        ):
            root = f"/apis/{version}" if "/" in version else f"/api/{version}"
            for resource in self.request("GET", root)["resources"]:
                if resource["namespaced"] and {"list", "delete"} <= {*resource["verbs"]}:
                    items = self.list_items(f"{root}/namespaces/{namespace}/{resource['name']}")
                    yield from (item | {"apiVersion": version, "kind": resource["kind"]} for item in items)

    def list_instances(self, definition: Mapping[str, Any]) -> list[Object]:
        """Returns the objects of a live CustomResourceDefinition."""
        spec = definition["spec"]
        for version in spec["versions"]:
            if version["served"]:
                found = self.request("GET", f"/apis/{spec['group']}/{version['name']}/{spec['names']['plural']}")
                return found["items"] if found else []
        return []


def connect(timeout_s: float = ANSWER_S) -> Api:
    """Returns a client of this master's apiserver. The loopback address also works after the machine's has changed."""
    person = os.environ.get(layout.PERSON_VARIABLE, "")
    return Api(Path(layout.SUPER_ADMINISTRATOR), timeout_s, host="127.0.0.1", person=person)


def read_manifests(text: str) -> list[Object]:
    """Parses YAML documents, with the fast parser if PyYAML has it."""
    return list(filter(None, yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))))


def _decode(text: str) -> str:
    return base64.b64decode(text).decode()
