"""An etcd client that reports the outcome of every call: applied, not applied, or unknown."""

import asyncio
import time
from collections.abc import AsyncGenerator
from typing import Any

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.storage.channel import Channel, RpcError
from k8sfromscratch.storage.interface import Unavailable
from tests.support.etcd_checker import sandbox
from tests.support.etcd_checker.history import Operation, Outcome

CALL_S = 1.2
"""The timeout of a call, which is about the duration of a leader election."""
NOT_DONE = (grpc.INVALID_ARGUMENT, grpc.NOT_FOUND, grpc.RESOURCE_EXHAUSTED, grpc.FAILED_PRECONDITION, grpc.OUT_OF_RANGE)
"""Errors that prove that a request was not and will not be applied. After any other error it may have been applied."""
CLIENT_PORT, PEER_PORT = 2379, 2380
METHODS = {
    "Range": ("KV/Range", m.RangeResponse),
    "Put": ("KV/Put", m.PutResponse),
    "DeleteRange": ("KV/DeleteRange", m.DeleteRangeResponse),
    "Txn": ("KV/Txn", m.TxnResponse),
    "Compact": ("KV/Compact", m.CompactionResponse),
    "LeaseGrant": ("Lease/LeaseGrant", m.LeaseGrantResponse),
    "LeaseRevoke": ("Lease/LeaseRevoke", m.LeaseRevokeResponse),
    "Status": ("Maintenance/Status", m.StatusResponse),
    "HashKV": ("Maintenance/HashKV", m.HashKVResponse),
    "AlarmDisarm": ("Maintenance/Alarm", m.AlarmResponse),
}


class Refused(Exception):
    """The request was not and will not be applied."""


class Unknown(Exception):
    """The request may have been applied, or may still be applied later."""


class Client:
    """A client of one member."""

    def __init__(self, member: int) -> None:
        self.member = member
        self._channel = Channel([f"http://{sandbox.address(member)}:{CLIENT_PORT}"])

    async def close(self) -> None:
        await self._channel.close()

    async def call(self, method: str, request: Any, *, timeout_s: float = CALL_S) -> Any:
        """Calls a unary method. Raises Refused, Unknown."""
        path, kind = METHODS[method]
        try:
            async with asyncio.timeout(timeout_s):
                raw = await self._channel.call(f"/etcdserverpb.{path}", request.SerializeToString())
        except RpcError as error:
            raise (Refused if error.code in NOT_DONE else Unknown)(error.text) from error
        except (Unavailable, TimeoutError) as error:
            raise Unknown(str(error) or "timeout") from error
        return kind.FromString(raw)

    async def operate(self, operation: Operation, *, timeout_s: float = CALL_S) -> Operation:
        """Executes an operation and stores its result, outcome and times."""
        operation.member, operation.called = self.member, time.monotonic()
        try:
            operation.answer = await self.call(operation.method, operation.request, timeout_s=timeout_s)
            operation.outcome = Outcome.OK
        except Refused:
            operation.outcome = Outcome.FAILED
        except Unknown:
            operation.outcome = Outcome.UNKNOWN
        operation.returned = time.monotonic()
        return operation

    async def keep_alive(self, lease: int) -> bool:
        """Renews a lease once. Returns whether it exists. Raises Unknown."""
        request = m.LeaseKeepAliveRequest(ID=lease)
        try:
            async with asyncio.timeout(CALL_S):
                stream = await self._channel.open("/etcdserverpb.Lease/LeaseKeepAlive")
                try:
                    stream.send(request.SerializeToString())
                    async for raw in stream:
                        return bool(m.LeaseKeepAliveResponse.FromString(raw).TTL > 0)
                finally:
                    stream.cancel()
        except (Unavailable, RpcError, TimeoutError) as error:
            raise Unknown(str(error)) from error
        raise Unknown("the stream ended")

    async def watch(
        self, request: Any, *, silence_s: float, progress_every_s: float = 0.0
    ) -> AsyncGenerator[Any, None]:
        """Yields the responses of a watch. Raises Unknown when the stream ends or sends nothing for `silence_s`.

        With `progress_every_s`, it regularly requests progress notifications.
        """
        try:
            async with asyncio.timeout(CALL_S):
                stream = await self._channel.open("/etcdserverpb.Watch/Watch")
        except (Unavailable, TimeoutError) as error:
            raise Unknown(str(error)) from error
        asking = None
        try:
            stream.send(m.WatchRequest(create_request=request).SerializeToString())
            if progress_every_s:
                asking = asyncio.create_task(self._ask_for_progress(stream, progress_every_s))
            messages = aiter(stream)
            while True:
                async with asyncio.timeout(silence_s):
                    raw = await anext(messages)
                yield m.WatchResponse.FromString(raw)
        except (Unavailable, RpcError, TimeoutError, StopAsyncIteration) as error:
            raise Unknown(str(error)) from error
        finally:
            if asking is not None:
                asking.cancel()
                await asyncio.gather(asking, return_exceptions=True)
            stream.cancel()

    async def _ask_for_progress(self, stream: Any, every_s: float) -> None:
        while True:
            await asyncio.sleep(every_s)
            stream.send(m.WatchRequest(progress_request=m.WatchProgressRequest()).SerializeToString())
