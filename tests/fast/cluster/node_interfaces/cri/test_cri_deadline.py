"""A timeout of the caller that expires at the same moment as a call to the runtime."""

import asyncio
from typing import Any

import grpc
import grpc.aio
import pytest

from k8sfromscratch.node_interfaces.cri.cri import CriRuntime


class EndingChannel:
    """A channel whose calls end with their own status after a cancellation. grpc does this if both occur in the same
    turn of the event loop.
    """

    def unary_unary(self, method: str, **codecs: Any) -> Any:
        async def call(request: Any, **options: Any) -> None:
            try:
                await asyncio.get_running_loop().create_future()
            except asyncio.CancelledError:
                metadata = grpc.aio.Metadata()
                raise grpc.aio.AioRpcError(
                    grpc.StatusCode.DEADLINE_EXCEEDED, metadata, metadata, "Deadline Exceeded"
                ) from None

        return call


def test_the_callers_timeout_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        monkeypatch.setattr(grpc.aio, "insecure_channel", lambda *args, **options: EndingChannel())
        runtime = CriRuntime("unix:///nowhere")
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0):
                await runtime.version()

    asyncio.run(main())
