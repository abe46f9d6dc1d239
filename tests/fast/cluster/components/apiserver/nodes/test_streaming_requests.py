"""Tests requests for logs, exec and port-forward: targets, errors and permissions."""

import asyncio
from typing import Any

import orjson
import pytest
from wsproto.frame_protocol import FrameProtocol, Opcode

from k8sfromscratch.api.registry import CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.component_base.http.server import serve
from tests.fast.cluster.components.apiserver.nodes.backend import ANN, POD, Backend, World, run


def test_options_of_logs_are_forwarded_to_the_kubelet() -> None:
    async def story(w: World) -> None:
        await w.pod()
        status, text = await w.send(
            "GET", f"{POD}/log?follow=true&tailLines=5&timestamps=true&previous=false&sinceSeconds=60&stream=Stdout"
        )
        assert (status, text) == (200, b"answer")
        assert (
            w.kubelet.seen[0].raw_path
            == "/containerLogs/default/web/app?follow=true&timestamps=true&tailLines=5&sinceSeconds=60&stream=Stdout"
        )

    run(story)


@pytest.mark.parametrize(
    ("path", "status", "message"),
    [
        ("pods/web/log", 400, "a container name must be specified for pod web, choose one of: [app side]"),
        ("pods/web/log?container=none", 400, "container none is not valid for pod web"),
        ("pods/none/log", 404, 'pods "none" not found'),
        (
            "pods/web/log?container=app&tailLines=-1",
            422,
            'PodLogOptions "web" is invalid: tailLines: Invalid value: -1: must be greater than or equal to 0',
        ),
        ("pods/web/log?container=app&tailLines=x", 400, 'tailLines: "x" is not a number'),
        ("pods/web/log?container=app&limitBytes=0", 422, "must be greater than 0"),
        (
            "pods/web/log?container=app&sinceSeconds=1&sinceTime=2026-01-01T00:00:00Z",
            422,
            "at most one of `sinceTime` or `sinceSeconds`",
        ),
        ("pods/web/exec?container=app&command=ls&stdout=true", 400, "Upgrade request required"),
        ("pods/web/portforward", 400, "Upgrade request required"),
    ],
)
def test_invalid_requests_for_logs_are_rejected(path: str, status: int, message: str) -> None:
    async def story(w: World) -> None:
        await w.pod("app", "side")
        answered, body = await w.send("GET", f"/api/v1/namespaces/default/{path}")
        assert answered == status and message in body["message"]
        assert w.kubelet.seen == []

    run(story)


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("stdout=true", "you must specify at least one command for the container"),
        ("command=ls", "you must specify at least 1 of stdin, stdout, stderr"),
        ("command=ls&stdout=true&container=none", "container none is not valid for pod web"),
    ],
)
def test_invalid_commands_are_rejected(query: str, message: str) -> None:
    async def story(w: World) -> None:
        await w.pod()
        status, body = await w.send("POST", f"{POD}/exec?{query}", connection="Upgrade", upgrade="SPDY/3.1")
        assert status == 400 and message in body["message"]

    run(story)


def test_unscheduled_pods_have_an_empty_log() -> None:
    async def story(w: World) -> None:
        await w.pod(node="")
        assert await w.send("GET", f"{POD}/log") == (200, b"")
        status, body = await w.send(
            "POST", f"{POD}/exec?command=ls&stdout=true", connection="Upgrade", upgrade="SPDY/3.1"
        )
        assert status == 400 and body["message"] == "pod web does not have a host assigned"

    run(story)


def test_a_node_without_a_kubelet_is_an_error() -> None:
    async def story(w: World) -> None:
        await w.pod(node="mute")
        status, body = await w.send("GET", f"{POD}/log")
        assert status == 503 and 'node "mute" contains no address of a kubelet' in body["message"]

    run(story)


def test_an_unreachable_kubelet_is_an_error_with_its_address() -> None:
    async def story(w: World) -> None:
        await w.pod()
        port = w.kubelet_server.port
        await w.kubelet_server.close(grace_s=0)
        status, body = await w.send("GET", f"{POD}/log")
        assert status == 500 and f"error dialing backend: 127.0.0.1:{port}" in body["message"]

    run(story)


@pytest.mark.parametrize(
    ("code", "reason"), [(400, "BadRequest"), (404, "NotFound"), (500, "InternalError"), (502, "InternalError")]
)
def test_errors_of_the_kubelet_are_forwarded(code: int, reason: str) -> None:
    async def story(w: World) -> None:
        await w.pod()
        w.kubelet.answer = Response(
            code, b'container "app" in pod "web" is waiting to start: ContainerCreating\n', "text/plain"
        )
        status, body = await w.send("GET", f"{POD}/log")
        assert (status, body["reason"]) == (code, reason)
        assert body["message"] == 'container "app" in pod "web" is waiting to start: ContainerCreating'

    run(story)


def test_websockets_need_the_permission_to_create() -> None:
    async def story(w: World) -> None:
        await w.pod()

        async def allow(*verbs: str) -> None:
            rule = {"verbs": list(verbs), "apiGroups": [""], "resources": ["pods/exec"]}
            name = "-".join(verbs)
            metadata = {"name": name}
            await w.client.create(
                CLUSTER_ROLES,
                {
                    "apiVersion": "rbac.authorization.k8s.io/v1",
                    "kind": "ClusterRole",
                    "metadata": metadata,
                    "rules": [rule],
                },
            )
            subject = {"kind": "User", "apiGroup": "rbac.authorization.k8s.io", "name": "ann"}
            ref = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name}
            body = {"kind": "ClusterRoleBinding", "metadata": metadata, "roleRef": ref, "subjects": [subject]}
            await w.client.create(CLUSTER_ROLE_BINDINGS, {"apiVersion": "rbac.authorization.k8s.io/v1", **body})
            await w.client.get(CLUSTER_ROLE_BINDINGS, name)

        async def opened() -> tuple[int, Any]:
            websocket = {
                "connection": "Upgrade",
                "upgrade": "websocket",
                "sec_websocket_key": "x",
                "sec_websocket_protocol": "v5.channel.k8s.io",
            }
            return await w.send("GET", f"{POD}/exec?command=ls&stdout=true", user=ANN, **websocket)

        assert (await opened())[0] == 403
        await allow("get")
        status, body = await opened()
        assert status == 403 and 'User "ann" cannot create resource "pods/exec"' in body["message"]
        await allow("create")
        assert (await opened())[0] == 101

    run(story)


def test_unknown_subprotocols_are_rejected() -> None:
    async def story(w: World) -> None:
        await w.pod()
        headers = {"connection": "Upgrade", "upgrade": "websocket", "sec_websocket_protocol": "v3.channel.k8s.io"}
        status, body = await w.send("GET", f"{POD}/exec?command=ls&stdout=true", **headers)
        assert status == 400 and "Use v5.channel.k8s.io, v4.channel.k8s.io" in body["message"]

    run(story)


def test_websocket_clients_get_the_error_of_the_kubelet() -> None:
    async def story(w: World) -> None:
        await w.pod()
        w.kubelet.answer = Response(404, b'container "app" of pod "default/web" is not running\n', "text/plain")
        reader, writer = await asyncio.open_connection("127.0.0.1", w.api_port)
        writer.write(
            f"GET {POD}/exec?command=ls&stdout=true HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer root\r\nConnection:"
            " Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version:"
            " 13\r\nSec-WebSocket-Protocol: v5.channel.k8s.io\r\n\r\n".encode()
        )
        answer = await reader.read()
        writer.close()
        await writer.wait_closed()
        head, _, body = answer.partition(b"\r\n\r\n")
        assert head.startswith(b"HTTP/1.1 404 ")
        assert (
            orjson.loads(body)["message"]
            == 'unable to upgrade connection: container "app" of pod "default/web" is not running'
        )
        asked = w.kubelet.seen[0]
        assert (asked.method, asked.raw_path, asked.headers["x-stream-protocol-version"]) == (
            "POST",
            "/exec/default/web/app?command=ls&output=1",
            "v4.channel.k8s.io",
        )
        assert "authorization" not in asked.headers

    run(story)


def test_no_requests_are_forwarded_after_a_rejected_upgrade() -> None:
    """CVE-2018-1002105: after a rejected upgrade, the connection to the kubelet stayed open.

    The client could send other requests to the kubelet with the apiserver's certificate.
    """

    async def story(w: World) -> None:
        await w.pod()
        w.kubelet.answer = Response(400, b"no\n", "text/plain")
        reader, writer = await asyncio.open_connection("127.0.0.1", w.api_port)
        writer.write(
            f"POST {POD}/exec?command=ls&stdout=true HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer root\r\nConnection:"
            " Upgrade\r\nUpgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: v4.channel.k8s.io\r\n\r\nGET /runningpods/"
            " HTTP/1.1\r\nHost: x\r\n\r\n".encode()
        )
        assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 400 ")
        writer.write(b"GET /runningpods/ HTTP/1.1\r\nHost: x\r\n\r\n")
        assert orjson.loads(await reader.read())["message"] == "unable to upgrade connection: no"
        writer.close()
        await writer.wait_closed()
        assert [request.path for request in w.kubelet.seen] == ["/exec/default/web/app"]

    run(story)


def test_a_redirect_of_a_kubelet_is_not_followed() -> None:
    """CVE-2018-1002102 and CVE-2020-8559: the apiserver followed redirects of kubelets.

    So a kubelet could send the apiserver or its client, with their credentials, to another server.
    """

    async def story(w: World) -> None:
        other = Backend()
        listening = await serve(other.handle, host="127.0.0.1", port=0)
        try:
            await w.pod()
            w.kubelet.answer = Response(302, b"", "text/plain", {"Location": f"http://127.0.0.1:{listening.port}/"})
            for path in ("log", "exec?command=ls&stdout=true"):
                reader, writer = await asyncio.open_connection("127.0.0.1", w.api_port)
                head = f"GET {POD}/{path} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer root\r\nConnection: "
                upgrade = (
                    "Upgrade\r\nUpgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: v4.channel.k8s.io"
                    if "exec" in path
                    else "close"
                )
                writer.write(f"{head}{upgrade}\r\n\r\n".encode())
                answer = await reader.read()
                assert answer.startswith(b"HTTP/1.1 500 ") and b"location" not in answer.lower()
                writer.close()
                await writer.wait_closed()
            assert len(w.kubelet.seen) == 2 and other.seen == []
        finally:
            await listening.close(grace_s=0)

    run(story)


@pytest.mark.parametrize(
    ("protocol", "expected"),
    [("", (Opcode.BINARY, b"a line\n")), ("base64.binary.k8s.io", (Opcode.TEXT, "YSBsaW5lCg=="))],
)
def test_logs_over_a_websocket(protocol: str, expected: tuple[Opcode, object]) -> None:
    async def story(w: World) -> None:
        await w.pod()
        w.kubelet.answer = Response(200, b"a line\n", "text/plain")
        assert await messages(w, f"{POD}/log", protocol) == [expected]

    run(story)


def test_watches_over_a_websocket() -> None:
    async def story(w: World) -> None:
        found = await messages(w, "/api/v1/nodes?watch=true&timeoutSeconds=1", "any.example.com")
        assert {opcode for opcode, _ in found} == {Opcode.TEXT}
        events = [orjson.loads(str(payload)) for _, payload in found]
        assert [(event["type"], event["object"]["metadata"]["name"]) for event in events] == [
            ("ADDED", "mute"),
            ("ADDED", "n1"),
        ]

    run(story)


async def messages(w: World, path: str, protocol: str) -> list[tuple[Opcode, object]]:
    """Returns all messages that the server sends to a WebSocket client before it closes the connection."""
    reader, writer = await asyncio.open_connection("127.0.0.1", w.api_port)
    offered = f"Sec-WebSocket-Protocol: {protocol}\r\n" if protocol else ""
    writer.write(
        f"GET {path} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer root\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
        f"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n{offered}\r\n".encode()
    )
    head, _, frames = (await reader.read()).partition(b"\r\n\r\n")
    writer.close()
    await writer.wait_closed()
    assert head.startswith(b"HTTP/1.1 101 ") and offered.strip().encode() in head
    websocket = FrameProtocol(client=True, extensions=[])
    websocket.receive_bytes(frames)
    *received, closing = websocket.received_frames()
    assert closing.opcode is Opcode.CLOSE
    return [
        (frame.opcode, frame.payload if isinstance(frame.payload, str) else bytes(frame.payload)) for frame in received
    ]
