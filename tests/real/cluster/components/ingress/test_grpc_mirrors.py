"""nginx sends the copy of a request with the protocol of the mirror's backend."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import grpc
import pytest

from tests.support.cluster.ingress.gateways import Applications, Gateways, Table, gateway, route, rule

METHOD = "/test.Echo/Send"


@pytest.fixture
def received() -> SimpleQueue[bytes]:
    return SimpleQueue()


@pytest.fixture
def gateways(received: SimpleQueue[bytes], tmp_path: Path, needs: Any) -> Iterator[Gateways]:
    """The Service `echo` is a gRPC server that adds each message to `received`."""
    needs("nginx", "openssl")

    def send(message: bytes, context: object) -> bytes:
        received.put(message)
        return message

    handler = grpc.method_handlers_generic_handler("test.Echo", {"Send": grpc.unary_unary_rpc_method_handler(send)})
    with ThreadPoolExecutor() as threads, Applications("web", "echo").run() as applications, asyncio.Runner() as runner:
        server = grpc.server(threads, [handler])
        applications.servers["echo"].server_port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        found = Gateways(tmp_path, applications, runner)
        yield found
        server.stop(None).wait()
        found.stop()


def build_mirrors(*names: str) -> list[Table]:
    return [{"type": "RequestMirror", "requestMirror": {"backendRef": {"name": name, "port": 80}}} for name in names]


def test_the_mirrors_of_a_grpc_route_receive_calls(gateways: Gateways, received: SimpleQueue[bytes]) -> None:
    mirrored = route("a", rule("echo", filters=build_mirrors("echo", "down", "web", "echo")))
    gateways.serve(gateway(), mirrored | {"kind": "GRPCRoute"})
    with grpc.insecure_channel(f"127.0.0.1:{gateways.ports[80]}") as channel:
        for message in (b"small", b"large" * 100_000, b"next"):
            assert channel.unary_unary(METHOD)(message, timeout=30) == message
            assert [received.get(timeout=30) for _ in range(3)] == [message] * 3


def test_an_h2c_mirror_receives_http2(gateways: Gateways, received: SimpleQueue[bytes]) -> None:
    """Like each copy, it has the path from before a rewrite."""
    rewrite = {"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplaceFullPath", "replaceFullPath": "/new"}}}
    mirrored = route("a", rule("web", filters=[*build_mirrors("web", "echo"), rewrite]))
    gateways.serve(gateway(), mirrored, protocols={"echo": "kubernetes.io/h2c"})
    body = "\0\0\0\0\4text"
    answer = gateways.send(f"a.test{METHOD}", "POST", body=body, Content_Type="application/grpc", TE="trailers")
    assert (answer.request["path"], answer.request["body"]) == ("/new", body)
    assert received.get(timeout=30) == b"text"
