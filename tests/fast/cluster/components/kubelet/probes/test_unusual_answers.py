"""Probes and hooks for which generated pods have shown the behavior of upstream's kubelet 1.34.3."""

import asyncio
from types import SimpleNamespace

import pytest

from k8sfromscratch.components.kubelet.probes.decisions.probe_request import (
    add_credentials,
    remove_credentials,
    resolve_location,
)
from k8sfromscratch.components.kubelet.probes.handlers import HandlerResult, Handlers, Target
from k8sfromscratch.node_interfaces.cri.interface import ExecResult
from tests.runners.pod_scenarios.generated.handlers import ANSWERS, OK

FAILURES = ("401", "503", "999", "only a status line", "only a body", "nothing", "identity", "two lengths", "no colon")
ERRORS = ("short body", "no last chunk")


def exchange(answer: str, *, is_hook: bool = False, **action) -> tuple[HandlerResult, list[bytes]]:
    """Returns the result and the requests. Only the first request gets the answer."""
    requests: list[bytes] = []

    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        text = OK if requests else answer.replace("ORIGIN", f"http://127.0.0.1:{action['port']}")
        text = text.replace("ADDRESS", f"127.0.0.1:{action['port']}")
        requests.append(await reader.read(1 << 16))
        writer.write(text.encode())
        writer.close()

    async def main():
        async with await asyncio.start_server(handle, "127.0.0.1", 0) as server:
            action["port"] = server.sockets[0].getsockname()[1]
            return await Handlers(None).run("httpGet", action, Target({}, "c1", "127.0.0.1"), 60, is_hook=is_hook)

    return asyncio.run(main()), requests


@pytest.mark.parametrize("name", ANSWERS)
def test_the_verdict_of_a_probe(name):
    result, _ = exchange(ANSWERS[name])
    assert (result.success, result.is_error) == (name not in (*FAILURES, *ERRORS), name in ERRORS)


def test_a_hook_ignores_its_body_and_does_not_ask_to_close():
    result, (request,) = exchange(ANSWERS["short body"], is_hook=True)
    assert result.success and request.endswith(b"Accept: */*\r\nAccept-Encoding: gzip\r\n\r\n")


def test_a_probe_sorts_the_referer_and_always_asks_to_close():
    headers = [{"name": "X-A", "value": "b"}, {"name": "Connection", "value": "keep-alive"}]
    _, (_, request) = exchange(ANSWERS["redirect to next/"], path="/", httpHeaders=headers)
    assert request.endswith(b"/\r\nX-A: b\r\nConnection: close\r\n\r\n")


def test_only_a_hook_tries_again_without_tls_and_without_credentials():
    action = {"scheme": "HTTPS", "httpHeaders": [{"name": "authorization", "value": "secret"}]}
    result, (_, request) = exchange(OK, is_hook=True, **action)
    assert result.success and result.warning and b"secret" not in request
    assert exchange(OK, **action)[0].message.endswith("server gave HTTP response to HTTPS client")


@pytest.mark.parametrize(
    ("location", "target"), [("c", "/a//b/c"), ("?", "/a//b/?"), ("..", "/a//"), ("#x", "/a//b/?q")]
)
def test_a_redirect_keeps_empty_segments(location, target):
    assert resolve_location("http://h/./a//b/?q", location) == f"http://h{target}"


@pytest.mark.parametrize(("is_hook", "expected"), [(False, "1||$(C)|$"), (True, "$(A)|$(B)|$(C)|$$")])
def test_only_the_command_of_a_probe_gets_the_literal_variables(is_hook, expected):
    async def echo(container_id, command, timeout_s):
        return ExecResult(command[0].encode(), b"", 1)

    target = Target({"env": [{"name": "A", "value": "1"}, {"name": "B", "valueFrom": {}}]}, "c1", "")
    handlers, action = Handlers(SimpleNamespace(exec_sync=echo)), {"command": ["$(A)|$(B)|$(C)|$$"]}
    assert asyncio.run(handlers.run("exec", action, target, 60, is_hook=is_hook)).message == expected


def test_the_user_of_a_redirect_becomes_basic_authorization():
    _, (_, request) = exchange("HTTP/1.1 302 Found\r\nLocation: http://u:%70@ADDRESS/b?%zz\r\n\r\n")
    assert b"\r\nAuthorization: Basic dTpw\r\n" in request and b"@" not in request
    assert add_credentials("http://u:p@h/", [("Authorization", "own")]) == [("Authorization", "own")]
    assert remove_credentials("http://u:p@h/a@b") == "http://h/a@b"


@pytest.mark.parametrize("location", ["/100%zz", "/#%", "//other/%", "//other:x/", "//a b/", "1:2", "/a\tb"])
def test_a_redirect_to_an_invalid_url_fails(location):
    result, (_,) = exchange(f"HTTP/1.1 302 Found\r\nLocation: {location}\r\n\r\n")
    assert not result.success and "failed to parse Location header" in result.message
