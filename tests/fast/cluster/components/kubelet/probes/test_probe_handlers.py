"""Handlers of probes and hooks with real servers. A simulated runtime executes the commands."""

import asyncio
import socket

import grpc
import grpc.aio
import pytest
from aiohttp import web

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.components.kubelet.probes.grpc_health import messages
from k8sfromscratch.components.kubelet.probes.handlers import USER_AGENT, HandlerResult, Handlers, Target
from k8sfromscratch.node_interfaces.cri.interface import (
    ExecResult,
    NotInRuntime,
    RuntimeFailure,
    RuntimeTimeout,
    RuntimeUnavailable,
)


class Runtime:
    """A runtime that only supports `exec_sync`. It returns or raises `outcome`."""

    def __init__(self, outcome=None) -> None:
        self._outcome = outcome

    async def exec_sync(self, container_id, command, timeout_s):
        if isinstance(self._outcome, Exception):
            raise self._outcome
        return self._outcome


def ask(handler: str, action: dict, *, runtime=None, timeout_s: float = 5, ports=()) -> HandlerResult | None:
    target = Target({"name": "app", "ports": list(ports)}, "c1", "127.0.0.1")
    return asyncio.run(Handlers(runtime or Runtime()).run(handler, action, target, timeout_s))


@pytest.mark.parametrize(
    ("outcome", "answer"),
    [
        (ExecResult(b"", b"", 0), HandlerResult(True)),
        (ExecResult(b"no\n", b"", 1), HandlerResult(False, "no\n")),
        (ExecResult(b"", b"", 2), HandlerResult(False, "")),
        (RuntimeTimeout("deadline"), HandlerResult(False, 'command timed out: "x" timed out after 5s')),
        (RuntimeFailure("executable file not found"), HandlerResult(False, "executable file not found", is_error=True)),
        (RuntimeUnavailable("the runtime restarts"), None),
        (NotInRuntime("gone"), None),
    ],
)
def test_exec(outcome, answer):
    assert ask("exec", {"command": ["x"]}, runtime=Runtime(outcome)) == answer


def over_http(
    action: dict, reply, timeout_s: float = 5, **options
) -> tuple[HandlerResult | None, list[web.BaseRequest]]:
    seen: list[web.BaseRequest] = []

    async def main() -> HandlerResult | None:
        async def handle(request: web.BaseRequest) -> web.StreamResponse:
            seen.append(request)
            return await reply(request)

        runner = web.ServerRunner(web.Server(handle), shutdown_timeout=0.1)
        await runner.setup()
        site = web.TCPSite(runner, "127.0.0.1", 0)
        await site.start()
        port = runner.addresses[0][1]
        handlers = Handlers(Runtime())
        target = Target({"name": "app", "ports": [{"name": "http", "containerPort": port}]}, "c1", "127.0.0.1")
        try:
            return await handlers.run("httpGet", {"port": "http", **action}, target, timeout_s, **options)
        finally:
            await runner.cleanup()

    return asyncio.run(main()), seen


async def ok(request: web.BaseRequest) -> web.StreamResponse:
    return web.Response(text="ok")


def record_request(action: dict) -> list[str]:
    """Returns the lines that a probe sends."""
    lines: list[str] = []

    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        lines.extend((await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")[:-2])
        writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
        writer.close()

    async def main() -> None:
        async with await asyncio.start_server(handle, "127.0.0.1", 0) as server:
            handlers, port = Handlers(Runtime()), server.sockets[0].getsockname()[1]
            result = await handlers.run("httpGet", {"port": port, **action}, Target({}, "c1", "127.0.0.1"), 60)
            assert result == HandlerResult(True)

    asyncio.run(main())
    return lines


TARGETS = {
    "": "/",
    "health": "/health",
    "?a": "/?a",
    "/a?": "/a?",
    "/api/%2F/x?vhost=%2F&a=%3d+b&c=é|": "/api/%2F/x?vhost=%2F&a=%3d+b&c=é|",
    "/%7e%41/a:b/[c]/(d)": "/%7e%41/a:b/[c]/(d)",
    "/a/../b/./c//d": "/a/../b/./c//d",
    "/a b/é/%2F/(d)": "/a%20b/%C3%A9///%28d%29",
    "/a?b#c": "/a?b",
    "/100%?a": "/100%25%3Fa",
    "/a?b=100%": "/a?b=100%",
    "/a#%": "/a%23%25",
    "/a\n": "/a%0A",
    "//health/live": "/live",
    "///health": "///health",
    "http://other:1/a?b": "/a?b",
    ":8080/health": "/:8080/health",
}
"""The path of a probe, and its target by the rules of Go's package net/url."""


def test_http_get_sends_the_kubelets_headers():
    answer, (request,) = over_http(
        {
            "path": "/ready?x=1",
            "httpHeaders": [{"name": "Host", "value": "example.com"}, {"name": "X-A", "value": "b"}],
        },
        ok,
    )
    assert answer == HandlerResult(True)
    assert request.path_qs == "/ready?x=1"
    assert [request.headers[name] for name in ("User-Agent", "Host", "X-A")] == [
        f"kube-probe/{KUBERNETES_VERSION[1:].rpartition('.')[0]}",
        "example.com",
        "b",
    ]


@pytest.mark.parametrize(("path", "target"), TARGETS.items())
def test_http_get_sends_the_path_as_go_does(path, target):
    assert record_request({"path": path})[0] == f"GET {target} HTTP/1.1"


@pytest.mark.parametrize(
    ("listed", "lines"),
    [
        ([], ["User-Agent: AGENT", "Accept: */*"]),
        ([("x-a", " 1"), ("X-A", "2"), ("accept", "a/b")], ["User-Agent: AGENT", "Accept: a/b", "X-A: 1", "X-A: 2"]),
        ([("user-agent", "a"), ("User-Agent", "b"), ("Accept", "")], ["User-Agent: a"]),
        ([("User-Agent", ""), ("Host", ""), ("Content-Length", "5"), ("X-B", "")], ["Accept: */*", "X-B: "]),
    ],
)
def test_http_get_sends_the_headers_as_go_does(listed, lines):
    _, host, *sent = record_request({"httpHeaders": [{"name": name, "value": value} for name, value in listed]})
    assert host.startswith("Host: 127.0.0.1:")
    assert sent == [*(line.replace("AGENT", USER_AGENT) for line in lines), "Connection: close"]


def test_a_redirect_keeps_its_encoding_and_names_the_referer():
    _, (first, last) = over_http({"path": "/a"}, redirect("/b%2Fc?next=%2Fa%3D"))
    assert (last.raw_path, last.headers["Referer"]) == ("/b%2Fc?next=%2Fa%3D", f"http://{first.host}/a")


@pytest.mark.parametrize(
    ("status", "success"), [(200, True), (304, True), (399, True), (400, False), (404, False), (500, False)]
)
def test_http_statuses(status, success):
    async def reply(request: web.BaseRequest) -> web.StreamResponse:
        return web.Response(status=status, headers={"Location": "/elsewhere"})

    answer, seen = over_http({}, reply)
    assert (answer.success, len(seen)) == (success, 1)
    assert success or answer.message == f"HTTP probe failed with statuscode: {status}"


def redirect(location: str, *, status: int = 302, last: int = 200, count: int = 1):
    """Returns a server that redirects `count` requests, and then answers with `last`."""
    left = iter(range(count))

    async def reply(request: web.BaseRequest) -> web.StreamResponse:
        if next(left, None) is None:
            return web.Response(status=last)
        port = request.transport.get_extra_info("sockname")[1]
        return web.Response(status=status, headers={"Location": location.format(port=port)}, text="moved")

    return reply


@pytest.mark.parametrize("status", [301, 302, 303, 307, 308])
@pytest.mark.parametrize(("location", "keeps_host"), [("../b/c?d", True), ("http://127.0.0.1:{port}/b/c?d", False)])
def test_the_last_answer_of_the_same_host_decides(status, location, keeps_host):
    headers = [{"name": "host", "value": "example.com"}, {"name": "X-A", "value": "b"}]
    answer, (_, last) = over_http({"path": "/a/", "httpHeaders": headers}, redirect(location, status=status, last=500))
    assert answer == HandlerResult(False, "HTTP probe failed with statuscode: 500")
    assert (last.path_qs, last.headers["X-A"], last.headers["Host"] == "example.com") == ("/b/c?d", "b", keeps_host)


@pytest.mark.parametrize("location", ["http://localhost:{port}/", "//localhost:{port}/", ""])
def test_a_redirect_to_another_host_is_a_success_with_a_warning(location):
    answer, seen = over_http({}, redirect(location, last=500))
    assert (answer, len(seen)) == (HandlerResult(True, warning="Probe terminated redirects, Response body: moved"), 1)


def test_the_tenth_redirect_is_a_failure():
    assert over_http({}, redirect("/again", count=9))[0] == HandlerResult(True)
    answer, seen = over_http({}, redirect("/again", count=10))
    assert (answer.success, len(seen)) == (False, 10) and answer.message.endswith("stopped after 10 redirects")


@pytest.mark.parametrize(
    "location", ["http://127.0.0.1:1/", "http://127.0.0.1:x/", "http://[/", "ws://127.0.0.1:{port}/"]
)
def test_a_redirect_that_cannot_be_followed_is_a_failure(location):
    assert not over_http({}, redirect(location))[0].success


def test_a_hook_follows_redirects_and_accepts_every_status():
    answer, (_, last) = over_http({}, redirect("/stop", last=500), is_hook=True)
    assert (answer, last.path) == (HandlerResult(True), "/stop")
    assert last.headers["User-Agent"].startswith("kube-lifecycle/1.")


def test_http_get_times_out():
    async def reply(request: web.BaseRequest) -> web.StreamResponse:
        await asyncio.Event().wait()
        raise AssertionError("never")

    answer, _ = over_http({}, reply, timeout_s=0.1)
    assert "context deadline exceeded" in answer.message


@pytest.mark.parametrize(("host", "shown"), [("127.0.0.1", "127.0.0.1:1"), ("::1", "[::1]:1")])
def test_refused_connections(host: str, shown: str):
    refused, action = f"dial tcp {shown}: connect: connection refused", {"port": 1, "host": host}
    assert ask("tcpSocket", action) == HandlerResult(False, refused)
    assert ask("httpGet", action) == HandlerResult(False, f'Get "http://{shown}": {refused}')


def test_an_unknown_port_name():
    assert ask("tcpSocket", {"port": "web"}) == HandlerResult(
        False, "container app has no port named 'web'", is_error=True
    )
    assert ask("httpGet", {"port": "web"}) == HandlerResult(
        False, "container app has no port named 'web'", is_error=True
    )


def test_sleep_and_unknown_handlers():
    assert ask("sleep", {"seconds": 0}) == HandlerResult(True)
    assert ask("smoke", {}) == HandlerResult(False, "handlers of type smoke are not supported")


@pytest.mark.parametrize(
    ("action", "message"),
    [
        ({}, ""),
        ({"service": "db"}, 'service unhealthy (responded with "NOT_SERVING")'),
        ({"service": "none"}, "error: health rpc probe failed: unknown service"),
        ({"service": "slow"}, "timeout: health rpc did not complete within 2s"),
    ],
)
def test_grpc(action, message):
    async def check(request, context):
        if request.service == "slow":
            await asyncio.Event().wait()
        if request.service == "none":
            await context.abort(grpc.StatusCode.NOT_FOUND, "unknown service")
        assert ("user-agent", True) in [(k, str(v).startswith(USER_AGENT)) for k, v in context.invocation_metadata()]
        return messages.HealthCheckResponse(status=2 if request.service == "db" else 1)

    async def main():
        method = grpc.unary_unary_rpc_method_handler(
            check,
            request_deserializer=messages.HealthCheckRequest.FromString,
            response_serializer=messages.HealthCheckResponse.SerializeToString,
        )
        server = grpc.aio.server()
        server.add_generic_rpc_handlers(
            (grpc.method_handlers_generic_handler("grpc.health.v1.Health", {"Check": method}),)
        )
        port = server.add_insecure_port("127.0.0.1:0")
        await server.start()
        handlers = Handlers(Runtime())
        try:
            return await handlers.run("grpc", {"port": port, **action}, Target({"name": "app"}, "c1", "127.0.0.1"), 2)
        finally:
            await server.stop(None)

    assert asyncio.run(main()) == HandlerResult(not message, message)


def test_grpc_without_a_server():
    answer = ask("grpc", {"port": 1}, timeout_s=0.2)
    assert answer.message.startswith('timeout: failed to connect service "127.0.0.1:1" within 0.2s')


@pytest.mark.parametrize("text", ["a\r\nb: c", "a\0b"])
def test_a_text_that_no_request_can_contain_is_a_failure(text):
    with socket.create_server(("127.0.0.1", 0)) as server:
        action = {"port": server.getsockname()[1], "httpHeaders": [{"name": "a", "value": text}]}
        assert not ask("httpGet", action, timeout_s=0.2).success
    for handler in ("httpGet", "tcpSocket"):
        assert not ask(handler, {"host": text + "." * 3, "port": 1}).success
