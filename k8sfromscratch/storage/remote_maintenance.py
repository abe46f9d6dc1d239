"""Measures and maintains the members of etcd over gRPC. It works with our etcd and with upstream's.

Each member has its own file and quota, so this has a connection to each. It uses the client's endpoints, and the URLs
that the other members advertise.

Before version 3.6, etcd reports its quota only as a metric. This reads /metrics on the client port once for each
connection, because the quota changes only with a restart.
"""

import asyncio
import logging
import re
import ssl
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.etcd.space import MemberSize, StoreSize
from k8sfromscratch.storage.channel import CALL_S, Channel, RpcError
from k8sfromscratch.storage.interface import NoSpace, StorageError, Unavailable
from k8sfromscratch.storage.rpc_errors import translate

log = logging.getLogger(__name__)

_WORK_S = 300.0
"""The time limit of a compaction or a defragmentation."""
_LATE_S = 1.0
"""A member counts as down if it responds this much later than the first one."""
_DOWN_S = 5.0
"""For this time, measurements do not wait for such a member."""
_LIST_EVERY_S = 60.0
_QUOTA_RETRY_S = 60.0
_METRICS_BYTES_MAX = 8 * 1024**2
"""The metrics of upstream's etcd have about 150 kB."""
_QUOTA = re.compile(rb"^etcd_server_quota_backend_bytes (\d[\d.]*(?:e\+\d+)?)$", re.MULTILINE)
_COMPACTED = b"k8sfromscratch/early_compaction"
_UPSTREAM = b"\netcd_server_go_version"


@dataclass
class _Endpoint:
    url: str
    channel: Channel
    member_id: int = 0
    """0 if the last measurement had no response."""
    down_until_s: float = 0.0
    quota_bytes: int = 0
    quota_retry_s: float = 0.0
    is_file_limited: bool = True
    connection_number: int = 0
    """The connection of `channel` during which the quota was read."""


class RemoteMaintenance:
    """Implements `storage.interface.Maintenance`. `tls` is for gRPC, and `http_tls` must not offer HTTP/2."""

    is_shared = True

    def __init__(self, urls: Sequence[str], tls: ssl.SSLContext | None, http_tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._http_tls = http_tls
        self._given = [self._create_endpoint(url) for url in urls]
        self._advertised: dict[str, _Endpoint] = {}
        self._member_ids: set[int] = set()
        self._cluster_id = 0
        self._list_from_s = 0.0

    async def measure(self) -> StoreSize:
        statuses = await self._read_statuses()
        if asyncio.get_running_loop().time() >= self._list_from_s and await self._list_members():
            statuses = await self._read_statuses()
        members = {
            status.header.member_id: MemberSize(
                status.header.member_id,
                status.dbSize,
                status.dbSizeInUse,
                endpoint.quota_bytes,
                endpoint.is_file_limited,
            )
            for endpoint, status in statuses
        }
        alarms = " ".join(error for _, status in statuses for error in status.errors)
        return StoreSize(
            [*members.values()],
            max(status.header.revision for _, status in statuses),
            has_space_alarm="NOSPACE" in alarms,
            has_corruption_alarm="CORRUPT" in alarms,
            is_complete=self._member_ids <= members.keys(),
        )

    async def discard_history(self, revision: int) -> None:
        endpoint = self._list_responding()[0]
        request = m.CompactionRequest(revision=revision, physical=True)
        await _call(endpoint, "KV/Compact", request, m.CompactionResponse, _WORK_S)
        if endpoint.is_file_limited:  # upstream's etcd counts its free pages only with the next write
            with suppress(NoSpace):
                await _call(endpoint, "KV/Put", m.PutRequest(key=_COMPACTED, value=b"%d" % revision), m.PutResponse)

    async def wait_for_members(self) -> None:
        for endpoint in self._list_responding():
            request = m.RangeRequest(key=b"/registry/health", serializable=True)  # learners reject other reads
            await _call(endpoint, "KV/Range", request, m.RangeResponse, _WORK_S)

    async def defragment(self, member_id: int) -> None:
        endpoint = next(endpoint for endpoint in self._list_responding() if endpoint.member_id == member_id)
        await _call(endpoint, "Maintenance/Defragment", m.DefragmentRequest(), m.DefragmentResponse, _WORK_S)

    async def clear_space_alarm(self) -> None:
        endpoint = self._list_responding()[0]
        for alarm in (await _call(endpoint, "Maintenance/Alarm", m.AlarmRequest(), m.AlarmResponse)).alarms:
            if alarm.alarm == m.AlarmMember.NOSPACE:
                request = m.AlarmRequest(action=m.AlarmRequest.DEACTIVATE, memberID=alarm.memberID, alarm=alarm.alarm)
                await _call(endpoint, "Maintenance/Alarm", request, m.AlarmResponse)

    async def close(self) -> None:
        await asyncio.gather(*(endpoint.channel.close() for endpoint in self._list_endpoints()))

    def _create_endpoint(self, url: str) -> _Endpoint:
        return _Endpoint(url if "//" in url else f"http://{url}", Channel([url], self._tls, call_s=_WORK_S))

    def _list_endpoints(self) -> list[_Endpoint]:
        return [*self._given, *self._advertised.values()]

    def _list_responding(self) -> list[_Endpoint]:
        """Returns the endpoints of the last measurement. Raises Unavailable if it has failed."""
        responding = [endpoint for endpoint in self._list_endpoints() if endpoint.member_id]
        if not responding:
            raise Unavailable("no member of etcd responds")
        return responding

    async def _list_members(self) -> bool:
        """Finds the members that the client's endpoints do not reach. Returns true if one has a new URL."""
        found = await _call(
            self._list_responding()[0], "Cluster/MemberList", m.MemberListRequest(), m.MemberListResponse
        )
        self._list_from_s = asyncio.get_running_loop().time() + _LIST_EVERY_S
        self._member_ids = {member.ID for member in found.members}
        reached = {endpoint.member_id for endpoint in self._given}
        given = {endpoint.url for endpoint in self._given}
        scheme = "http://" if self._tls is None else "https://"
        advertised = [url for member in found.members if member.ID not in reached for url in member.clientURLs]
        urls = [url for url in advertised if url.startswith(scheme) and url not in given]
        earlier = self._advertised
        self._advertised = {url: earlier.get(url) or self._create_endpoint(url) for url in urls}
        await asyncio.gather(*(endpoint.channel.close() for url, endpoint in earlier.items() if url not in urls))
        return not earlier.keys() >= set(urls)

    async def _read_statuses(self) -> list[tuple[_Endpoint, Any]]:
        """Returns the StatusResponse of each member that responds in time. Raises Unavailable if there is no response."""
        now_s = asyncio.get_running_loop().time()
        endpoints = self._list_endpoints()
        asked = [endpoint for endpoint in endpoints if endpoint.down_until_s <= now_s] or endpoints
        statuses: list[tuple[_Endpoint, Any]] = []

        async def read(endpoint: _Endpoint) -> None:
            endpoint.member_id = 0
            try:
                status = await self._read_status(endpoint)
            except StorageError as error:
                log.debug("etcd's member at %s does not report its size: %s", endpoint.url, error)
                return
            endpoint.member_id = status.header.member_id
            statuses.append((endpoint, status))
            if len(statuses) == 1 and not limit.expired():
                limit.reschedule(asyncio.get_running_loop().time() + _LATE_S)

        try:
            async with asyncio.timeout(None) as limit, asyncio.TaskGroup() as tasks:
                for endpoint in asked:
                    tasks.create_task(read(endpoint))
        except TimeoutError:
            log.debug("a member of etcd reports its size too late")
        if not statuses:
            raise Unavailable("no member of etcd reports its size")
        for endpoint in asked:
            endpoint.down_until_s = 0 if endpoint.member_id else asyncio.get_running_loop().time() + _DOWN_S
        return statuses

    async def _read_status(self, endpoint: _Endpoint) -> Any:
        status = await _call(endpoint, "Maintenance/Status", m.StatusRequest(), m.StatusResponse)
        if endpoint in self._given:
            self._cluster_id = status.header.cluster_id
        elif status.header.cluster_id != self._cluster_id:  # a URL with localhost can lead to any etcd
            raise StorageError("it belongs to another cluster")
        if not status.leader:  # it is cut off from the others, so its size and its alarms are out of date
            raise Unavailable("it has no leader")
        is_due = not endpoint.quota_bytes and asyncio.get_running_loop().time() >= endpoint.quota_retry_s
        if is_due or endpoint.connection_number != endpoint.channel.connections:
            await self._read_quota(endpoint)
        return status

    async def _read_quota(self, endpoint: _Endpoint) -> None:
        connection_number = endpoint.channel.connections
        try:
            async with asyncio.timeout(CALL_S):
                metrics = await _read_metrics(endpoint.url, self._http_tls)
        except OSError as error:
            log.warning("cannot read %s/metrics: %r", endpoint.url, error)
            metrics = b""
        quota = _QUOTA.search(metrics)
        endpoint.connection_number = connection_number
        endpoint.quota_bytes = int(float(quota[1])) if quota else 0
        endpoint.is_file_limited = not quota or _UPSTREAM in metrics
        if not quota:
            endpoint.quota_retry_s = asyncio.get_running_loop().time() + _QUOTA_RETRY_S
            log.warning("%s/metrics does not show etcd's quota, so writers can fill it until its alarm", endpoint.url)


async def _call(endpoint: _Endpoint, method: str, request: Any, response: Any, timeout_s: float = CALL_S) -> Any:
    """Raises StorageError."""
    try:
        async with asyncio.timeout(timeout_s):
            return response.FromString(
                await endpoint.channel.call(f"/etcdserverpb.{method}", request.SerializeToString())
            )
    except RpcError as error:
        translate(error)
    except TimeoutError as error:
        raise Unavailable(f"no response of {endpoint.url} to {method} within {timeout_s:g} s") from error


async def _read_metrics(url: str, tls: ssl.SSLContext | None) -> bytes:
    """Returns the whole HTTP response. With HTTP/1.0, it has no chunks and ends with the connection. Raises OSError."""
    parts = urlsplit(url)
    if parts.scheme == "unix":
        reader, writer = await asyncio.open_unix_connection(parts.path)
    else:
        context = tls if parts.scheme == "https" else None
        reader, writer = await asyncio.open_connection(parts.hostname, parts.port or 2379, ssl=context)
    with closing(writer):
        writer.write(f"GET /metrics HTTP/1.0\r\nHost: {parts.netloc}\r\n\r\n".encode())
        response = bytearray()
        while len(response) < _METRICS_BYTES_MAX and (chunk := await reader.read(_METRICS_BYTES_MAX)):
            response += chunk
        return bytes(response)
