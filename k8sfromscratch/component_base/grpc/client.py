"""Client for gRPC services on a Unix socket, such as container runtimes and storage drivers."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from typing import Any

import grpc
import grpc.aio

MESSAGE_BYTES_MAX = 16 * 1024 * 1024
"""Maximum size of a request. Upstream's kubelet uses the same value."""
ANSWER_BYTES_MAX = 256 * 1024 * 1024
"""The runtime lists the annotations of all pods, up to 256 KiB for each. With upstream's 16 MiB, 64 pods could keep
the kubelet from seeing any.
"""
RECONNECT_MS_MAX = 3000


class SocketChannel:
    """A connection to one server. It connects with the first call, and again after the server has restarted.

    It must be created in a running event loop, which the channel belongs to.
    """

    def __init__(self, path: str) -> None:
        """`path` is the absolute path of the socket."""
        # By default, the socket's path becomes the HTTP/2 authority. Servers written in Go reject it.
        options = [
            ("grpc.max_receive_message_length", ANSWER_BYTES_MAX),
            ("grpc.max_send_message_length", MESSAGE_BYTES_MAX),
            ("grpc.max_reconnect_backoff_ms", RECONNECT_MS_MAX),
            ("grpc.default_authority", "localhost"),
            # By default, channels to one server share its connection, and the pause after a failure.
            ("grpc.use_local_subchannel_pool", 1),
        ]
        self._channel = grpc.aio.insecure_channel(f"unix:{path}", options=options)

    async def call(
        self,
        method: str,
        request: Any,
        response: Any,
        timeout_s: float,
        metadata: tuple[tuple[str, str], ...] = (),
        *,
        wait_for_ready: bool = False,
    ) -> Any:
        """Calls a method such as `/package.Service/Method`. `response` is its message class.

        With `wait_for_ready`, waits for a server that does not serve yet, instead of raising an error at once.
        Raises grpc.aio.AioRpcError.
        """
        call = self._channel.unary_unary(
            method, request_serializer=type(request).SerializeToString, response_deserializer=response.FromString
        )
        with _keep_cancellations_apart():
            return _check_decoded(
                await call(request, timeout=timeout_s, metadata=metadata, wait_for_ready=wait_for_ready)
            )

    async def stream(self, method: str, request: Any, response: Any) -> AsyncIterator[Any]:
        """Yields the responses of a method that returns a stream. Ends when the server ends the stream.

        Raises grpc.aio.AioRpcError.
        """
        call = self._channel.unary_stream(
            method, request_serializer=type(request).SerializeToString, response_deserializer=response.FromString
        )(request)
        try:
            with _keep_cancellations_apart():
                async for answer in call:
                    yield _check_decoded(answer)
        finally:
            call.cancel()

    async def close(self) -> None:
        await self._channel.close()


@contextmanager
def _keep_cancellations_apart() -> Iterator[None]:
    """Raises CancelledError if the calling task was canceled, and AioRpcError if only the call was."""
    task = asyncio.current_task()
    assert task is not None
    cancellations = task.cancelling()
    try:
        yield
    except grpc.aio.AioRpcError as error:
        if task.cancelling() > cancellations:
            # If the call ends at the same moment, grpc hides the cancellation. Without this, the caller's timeout
            # would be lost.
            raise asyncio.CancelledError from error
        raise
    except (asyncio.CancelledError, grpc.aio.UsageError) as error:
        if task.cancelling() > cancellations:
            raise
        # `close` cancels running calls, not their callers. Without this, the tasks of the callers would end silently.
        raise _build_error(grpc.StatusCode.CANCELLED, "the connection was closed") from error


def _check_decoded(answer: Any) -> Any:
    """Returns the message. Raises AioRpcError for None, which grpc returns if it cannot decode an answer."""
    if answer is None:
        raise _build_error(grpc.StatusCode.INTERNAL, "the answer is not a message of the expected type")
    return answer


def _build_error(code: grpc.StatusCode, details: str) -> grpc.aio.AioRpcError:
    return grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(), details=details)
