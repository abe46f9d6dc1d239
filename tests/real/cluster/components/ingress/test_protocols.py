"""WebSocket and gRPC through the Ingress controller's nginx."""

import asyncio
import re
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup
from k8sfromscratch.components.ingress.decisions.ingresses.nginx_config import CERTIFICATE, NginxSettings
from k8sfromscratch.components.ingress.decisions.ingresses.routes import Routing, build_routing
from k8sfromscratch.components.ingress.nginx import Nginx
from tests.support.programs.ports import free_port

HOST = "app.example"
METHOD = "/test.Echo/Send"


def route(port: int, *hosts: str, **annotations: str) -> Routing:
    """Returns a routing of these hosts to an application on this host."""
    paths = [{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "app", "port": {"number": 80}}}}]
    named = {f"nginx.ingress.kubernetes.io/{name.replace('_', '-')}": value for name, value in annotations.items()}
    metadata = {"namespace": "default", "name": "app", "annotations": named}
    ingress = {"metadata": metadata, "spec": {"rules": [{"host": host, "http": {"paths": paths}} for host in hosts]}}
    slices = [{"ports": [{"port": port}], "endpoints": [{"addresses": ["127.0.0.1"]}]}]
    return build_routing(
        [ingress], ObjectLookup(lambda *_: {"spec": {"ports": [{"port": 80}]}}, lambda *_: slices, lambda *_: None)
    )


def test_a_websocket_stays_open_while_nginx_reloads(tmp_path: Path, needs: Any) -> None:
    needs("nginx", "openssl")

    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Accepts an upgrade, and returns all further bytes."""
        head = await reader.readuntil(b"\r\n\r\n")
        assert re.search(rb"(?i)\r\nupgrade: websocket\r\n", head)
        assert re.search(rb"(?i)\r\nconnection: upgrade\r\n", head)
        writer.write(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
        while data := await reader.read(100):
            writer.write(data)
        writer.close()

    async def main() -> None:
        server = await asyncio.start_server(echo, "127.0.0.1", 0)
        port = server.sockets[0].getsockname()[1]
        settings = NginxSettings(free_port(), free_port(), workers="1")
        nginx = Nginx("nginx", tmp_path, settings)
        assert await nginx.load(route(port, HOST))
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", settings.http_port)
            upgrade = "Upgrade: websocket\r\nConnection: Upgrade"
            writer.write(f"GET / HTTP/1.1\r\nHost: {HOST}\r\n{upgrade}\r\n\r\n".encode())
            assert b" 101 " in await reader.readuntil(b"\r\n\r\n")
            assert await nginx.load(route(port, HOST, "new.example"))
            async with asyncio.timeout(60):
                while not await answers(settings.http_port, "new.example"):
                    await asyncio.sleep(0.02)
            writer.write(b"still here")
            assert await reader.readexactly(10) == b"still here"
            writer.close()
        finally:
            await nginx.stop()
            server.close()

    async def answers(port: int, host: str) -> bool:
        """Returns whether nginx knows the host."""
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(f"GET / HTTP/1.1\r\nHost: {host}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n".encode())
        status = await reader.readline()
        writer.close()
        return b" 101 " in status

    asyncio.run(main())


def test_grpc_calls(tmp_path: Path, needs: Any) -> None:
    needs("nginx", "openssl")

    async def send(request: bytes, context: Any) -> bytes:
        return request[::-1]

    async def main() -> None:
        server = grpc.aio.server()
        handler = grpc.unary_unary_rpc_method_handler(send)
        server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("test.Echo", {"Send": handler}),))
        port = server.add_insecure_port("127.0.0.1:0")
        await server.start()
        settings = NginxSettings(free_port(), free_port(), workers="1")
        nginx = Nginx("nginx", tmp_path, settings)
        await nginx.load(route(port, HOST, backend_protocol="GRPC"))
        trusted = grpc.ssl_channel_credentials((tmp_path / "current" / CERTIFICATE).read_bytes())
        names = [("grpc.ssl_target_name_override", "ingress.local"), ("grpc.default_authority", HOST)]
        try:
            async with grpc.aio.secure_channel(f"127.0.0.1:{settings.https_port}", trusted, names) as channel:
                assert await channel.unary_unary(METHOD)(b"abc", timeout=60) == b"cba"
        finally:
            await nginx.stop()
            await server.stop(None)

    asyncio.run(main())
