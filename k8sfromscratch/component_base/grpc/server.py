"""Server for gRPC services on a Unix socket, such as container runtimes and storage drivers."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from inspect import isasyncgenfunction
from pathlib import Path
from secrets import token_hex
from typing import Any

import grpc
import grpc.aio

from k8sfromscratch.linux.durable_files import draft_file


class Rejected(Exception):
    """A method raises this to answer with an error code."""

    def __init__(self, code: grpc.StatusCode, message: str) -> None:
        super().__init__(message)
        self.code = code


Method = tuple[Callable[[Any], Awaitable[Any] | AsyncIterator[Any]], Any]
"""A function that converts a request to its response, and the message class of the request.

An async generator answers with a stream of responses.
"""


@asynccontextmanager
async def serve_socket(socket: Path, services: Mapping[str, Mapping[str, Method]]) -> AsyncIterator[None]:
    """Serves methods by the names of their services, and replaces the socket of an earlier process.

    That process may still be ending, and would then delete the new socket. grpc also deletes the path that a server was
    created with. The server is therefore created at a hidden path, and each process deletes only its own socket.
    """
    server = grpc.aio.server()
    server.add_generic_rpc_handlers(
        [
            grpc.method_handlers_generic_handler(
                service, {name: _build_handler(*method) for name, method in methods.items()}
            )
            for service, methods in services.items()
        ]
    )
    with draft_file(socket, socket.with_name(f".{token_hex(4)}")) as hidden:
        server.add_insecure_port(f"unix:{hidden}")
        await server.start()
        inode = hidden.stat().st_ino
    try:
        yield
    finally:
        with suppress(FileNotFoundError):
            if socket.stat().st_ino == inode:
                socket.unlink()
        await server.stop(None)


def _build_handler(method: Callable[[Any], Any], request_type: Any) -> Any:
    async def handle(request: Any, context: Any) -> Any:
        try:
            return await method(request)
        except Rejected as error:
            await context.abort(error.code, str(error))

    async def stream(request: Any, context: Any) -> AsyncIterator[Any]:
        try:
            async for answer in method(request):
                yield answer
        except Rejected as error:
            await context.abort(error.code, str(error))

    is_stream = isasyncgenfunction(method)
    make = grpc.unary_stream_rpc_method_handler if is_stream else grpc.unary_unary_rpc_method_handler
    return make(
        stream if is_stream else handle,
        request_deserializer=request_type.FromString,
        response_serializer=lambda answer: answer.SerializeToString(),
    )
