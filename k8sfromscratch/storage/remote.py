"""The storage client for etcd over gRPC.

Each watch has its own stream on the shared connection. Failed writes are never repeated, because after a lost
connection it is unknown whether they were applied. Callers may repeat reads.
"""

import asyncio
import ssl
from collections.abc import AsyncIterator, Sequence
from typing import Any

from k8sfromscratch.core.protocols.etcd import convert
from k8sfromscratch.core.protocols.etcd import requests as etcd_requests
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.etcd.types import Compare, Op, RangeOp, RangeResult, TxnOp, TxnResult, WatchBatch
from k8sfromscratch.storage.channel import Channel, IncomingStream, RpcError
from k8sfromscratch.storage.interface import (
    Compacted,
    LeaseNotFound,
    StorageError,
    Unavailable,
)
from k8sfromscratch.storage.remote_maintenance import RemoteMaintenance
from k8sfromscratch.storage.rpc_errors import translate


class RemoteStorage:
    """Implements `storage.interface.Storage`."""

    def __init__(
        self, endpoints: Sequence[str], tls: ssl.SSLContext | None = None, http_tls: ssl.SSLContext | None = None
    ) -> None:
        """With https, `maintenance` needs `http_tls`: the same context, but without the offer of HTTP/2."""
        self.maintenance = RemoteMaintenance(endpoints, tls, http_tls)
        self._channel = Channel(endpoints, tls)
        self._watches: set[IncomingStream] = set()

    async def range(self, op: RangeOp) -> RangeResult:
        data = await self._call("KV/Range", etcd_requests.range_request(op))
        return convert.range_result(m.RangeResponse.FromString(data))

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult:
        data = await self._call("KV/Txn", etcd_requests.txn_request(TxnOp(compare, success, failure)))
        return convert.txn_result(m.TxnResponse.FromString(data))

    async def watch(
        self, key: bytes, range_end: bytes = b"", *, start_revision: int = 0, prev_kv: bool = False
    ) -> AsyncIterator[WatchBatch]:
        incoming = await self._channel.open("/etcdserverpb.Watch/Watch")
        create = m.WatchCreateRequest(key=key, range_end=range_end, start_revision=start_revision, prev_kv=prev_kv)
        incoming.send(m.WatchRequest(create_request=create).SerializeToString())
        self._watches.add(incoming)
        try:
            async for data in incoming:
                response = m.WatchResponse.FromString(data)
                if response.compact_revision:
                    raise Compacted(response.compact_revision)
                if response.canceled:
                    raise StorageError(f"the store canceled the watch: {response.cancel_reason}")
                if response.created:
                    continue
                for batch in _batches(response):
                    yield batch
            raise Unavailable("the store ended the watch")
        except RpcError as error:
            translate(error)
        finally:
            self._watches.discard(incoming)
            incoming.cancel()

    async def request_progress(self) -> None:
        request = m.WatchRequest(progress_request=m.WatchProgressRequest()).SerializeToString()
        for incoming in self._watches:
            incoming.send(request)

    async def lease_grant(self, ttl_s: int) -> int:
        data = await self._call("Lease/LeaseGrant", m.LeaseGrantRequest(TTL=ttl_s).SerializeToString())
        return int(m.LeaseGrantResponse.FromString(data).ID)

    async def lease_keep_alive(self, lease: int) -> int:
        incoming = await self._channel.open("/etcdserverpb.Lease/LeaseKeepAlive")
        try:
            incoming.send(m.LeaseKeepAliveRequest(ID=lease).SerializeToString())
            async for data in incoming:
                ttl_s = int(m.LeaseKeepAliveResponse.FromString(data).TTL)
                if ttl_s <= 0:
                    raise LeaseNotFound(f"lease {lease:x} has expired")
                return ttl_s
            raise Unavailable("the store ended the stream of keep-alives")
        except RpcError as error:
            translate(error)
        finally:
            incoming.cancel()

    async def lease_revoke(self, lease: int) -> None:
        await self._call("Lease/LeaseRevoke", m.LeaseRevokeRequest(ID=lease).SerializeToString())

    async def compact(self, revision: int) -> None:
        await self._call("KV/Compact", m.CompactionRequest(revision=revision).SerializeToString())

    async def close(self) -> None:
        await asyncio.gather(self._channel.close(), self.maintenance.close())

    async def _call(self, method: str, message: bytes) -> bytes:
        try:
            return await self._channel.call(f"/etcdserverpb.{method}", message)
        except RpcError as error:
            translate(error)


def _batches(response: Any) -> list[WatchBatch]:
    """Splits a response into one batch per revision.

    A response without events is a progress notification. Old servers send some with revision 0, which are ignored.
    """
    if not response.events:
        return [WatchBatch(response.header.revision, ())] if response.header.revision else []
    batches: list[WatchBatch] = []
    events = [convert.event(e) for e in response.events]
    start = 0
    for at in range(1, len(events) + 1):
        if at == len(events) or events[at].kv.mod_revision != events[start].kv.mod_revision:
            batches.append(WatchBatch(events[start].kv.mod_revision, events[start:at]))
            start = at
    return batches
