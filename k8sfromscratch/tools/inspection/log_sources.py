"""The logs that `kfs logs` reads: those of containers, and journals of nodes.

ContainerLog    GET …/pods/NAME/log?follow=true&timestamps=true     until the container ends, then the next run
JournalLog      GET …/nodes/NAME/proxy/logs/?query=UNIT             once a second, because queries cannot follow
"""

import asyncio
import math
import sys
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Protocol

from k8sfromscratch.api.errors import ApiError, BadRequest, NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status
from k8sfromscratch.components.log_collector.decisions.log_lines import (
    Cursor,
    Line,
    parse_container_line,
    parse_journal_line,
)
from k8sfromscratch.tools.inspection.errors import InspectionError

RETRY_S = 1.0


@dataclass(frozen=True, slots=True)
class Extent:
    """The part of each log that is printed first. `since` is an RFC 3339 time, or empty."""

    since: str = ""
    tail_lines: int | None = None


class LogSource(Protocol):
    name: str
    """The source in the output, such as `web-0/nginx`."""

    def read(self, extent: Extent) -> AsyncIterator[Line]:
        """Yields the present lines. Raises ApiError, TransportError or InspectionError."""
        ...

    def follow(self) -> AsyncIterator[Line]:
        """Yields the new lines until the source is gone. Continues after interruptions."""
        ...


class _NoJournal(InspectionError):
    """The service does not run on the node."""


def report(text: str) -> None:
    print(f"kfs: {text}", file=sys.stderr, flush=True)


def _build_extent(cursor: Cursor, since: str, tail_lines: int | None) -> Iterator[tuple[str, str]]:
    """Yields the parameters that limit a request. `since` applies until the first line has arrived."""
    since = cursor.begin_request(has_tail=tail_lines is not None) or since
    if since:
        yield "sinceTime", since
    if tail_lines is not None:
        yield "tailLines", str(tail_lines)


@dataclass(slots=True)
class ContainerLog:
    """The log of a container, over all its restarts."""

    client: Client
    namespace: str
    pod: str
    uid: str
    """The pod's uid. A StatefulSet replaces a pod by one with the same name, which has a log of its own."""
    container: str
    name: str
    restarts: int = 0
    """The number of restarts before the run that was read last."""
    _since: str = ""
    _has_tail: bool = False
    _cursor: Cursor = field(default_factory=Cursor)

    async def read(self, extent: Extent) -> AsyncIterator[Line]:
        """Yields the previous run too, unless only the last lines are wanted. Yields nothing for a container that has not
        started yet.
        """
        self._since = extent.since
        self._has_tail = extent.tail_lines is not None
        if self.restarts and not self._has_tail:
            async for line in self._read_previous_run():
                yield line
        try:
            async for line in self._read_current_run([], extent.tail_lines):
                yield line
        except BadRequest:
            return

    async def follow(self) -> AsyncIterator[Line]:
        """Only a missing pod ends the log. A kubelet that has just started also answers 404, until it knows its pods."""
        while True:
            has_ended = False
            try:
                pod = await self._find_pod()
                if pod is None:
                    return
                has_ended = is_terminal(pod)
                restarts = find_container_status(pod, self.container).get("restartCount", 0)
                async for line in self._read_ended_run(restarts):
                    yield line
                async for line in self._read_current_run([] if has_ended else [("follow", "true")]):
                    yield line
                # Only now, because a kubelet that has just started does not know the previous run either.
                self.restarts = restarts
                if has_ended:
                    return
            except NotFound:
                if has_ended:
                    return  # the node has deleted the log
            except (ApiError, TransportError):
                pass  # the container is starting, or the apiserver or the node does not answer
            await asyncio.sleep(RETRY_S)

    async def _find_pod(self) -> Object | None:
        """Returns None if the pod was deleted or replaced by one with the same name."""
        try:
            pod = await self.client.get(PODS, self.pod, self.namespace)
        except NotFound:
            return None
        return pod if pod["metadata"]["uid"] == self.uid else None

    async def _read_ended_run(self, restarts: int) -> AsyncIterator[Line]:
        """Yields the rest of the previous run if the container was restarted since the last request."""
        if restarts <= self.restarts:
            return
        if restarts > self.restarts + 1 and self._cursor.latest_ns:
            report(f"{self.name} was restarted {restarts - self.restarts} times: only the last two runs have logs")
        async for line in self._read_previous_run():
            yield line

    async def _read_current_run(
        self, options: Iterable[tuple[str, str]], tail_lines: int | None = None
    ) -> AsyncIterator[Line]:
        """Yields the lines that are new. The pod's status reports a restart later than the kubelet serves the new run.
        So if the first line is unknown, the rest of the previous run comes before it.
        """
        is_first = True
        async for line in self._request(options, tail_lines):
            wants_earlier = self._cursor.latest_ns or not self._has_tail
            if is_first and wants_earlier and line.time_ns > self._cursor.latest_ns:
                async for earlier in self._read_previous_run(before_ns=line.time_ns):
                    yield earlier
            is_first = False
            if self._cursor.accept(line):
                yield line

    async def _read_previous_run(self, before_ns: float = math.inf) -> AsyncIterator[Line]:
        try:
            async for line in self._request([("previous", "true")]):
                if line.time_ns < before_ns and self._cursor.accept(line):
                    yield line
        except ApiError:
            return  # there is no previous run, or the node has deleted its log

    async def _request(self, options: Iterable[tuple[str, str]], tail_lines: int | None = None) -> AsyncIterator[Line]:
        """Yields the lines of one response. It begins with some that the cursor knows."""
        query = [("container", self.container), ("timestamps", "true"), *options]
        query += _build_extent(self._cursor, self._since, tail_lines)
        async for raw in self.client.stream_lines(PODS.path(self.namespace, self.pod, "log"), query=query):
            line = parse_container_line(raw)
            if line is not None:
                yield line


@dataclass(slots=True)
class JournalLog:
    """The journal of a service on a node. A node that the user has not named may lack it."""

    client: Client
    node: str
    unit: str
    name: str
    is_optional: bool = False
    is_missing: bool = False
    now: Callable[[], datetime] = lambda: datetime.now(UTC)
    _since: str = ""
    _cursor: Cursor = field(default_factory=Cursor)

    async def read(self, extent: Extent) -> AsyncIterator[Line]:
        started = format_time(self.now())
        self._since = extent.since
        try:
            async for line in self._request(extent.tail_lines):
                yield line
        except _NoJournal:
            self.is_missing = True
            if not self.is_optional:
                raise
        self._since = self._since or started

    async def follow(self) -> AsyncIterator[Line]:
        while not self.is_missing:
            try:
                async for line in self._request():
                    yield line
            except NotFound:
                return
            except (ApiError, TransportError):
                pass  # the apiserver or the node does not answer
            await asyncio.sleep(RETRY_S)

    async def _request(self, tail_lines: int | None = None) -> AsyncIterator[Line]:
        query = [("query", self.unit), *_build_extent(self._cursor, self._since, tail_lines)]
        async for raw in self.client.stream_lines(f"{NODES.path(None, self.node, 'proxy')}/logs/", query=query):
            if raw.startswith(b"<pre>"):
                raise InspectionError(
                    "the kubelet answers no queries: set enableSystemLogQuery in its configuration"
                    " (the node of `kfs up` has no journals)"
                )
            if raw.startswith((b"options present and query resolved to log files", b"log not found for")):
                raise _NoJournal(f"the node {self.node} has no journal of {self.unit}")
            line = parse_journal_line(raw, self.now())
            if line is not None and self._cursor.accept(line):
                yield line
