"""CRI's methods for commands in containers, and the streams of exec and attach."""

import asyncio
import json
from collections.abc import AsyncIterator, Sequence
from dataclasses import asdict, replace
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.components.cri_native.launcher import Connection, Launcher, attach
from k8sfromscratch.components.cri_native.records import CONTAINERS, Records, RuntimeRecord
from k8sfromscratch.core.protocols.streams.remotecommand import RequestedStreams
from k8sfromscratch.native_runtime.frames import EXITED, RESIZE, STDERR, STDIN, STDOUT
from k8sfromscratch.native_runtime.specification import read_container
from k8sfromscratch.native_runtime.tasks import CONFIG
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.streaming import collect_output


class Session:
    """A running command, or the main process of a container."""

    def __init__(self, connection: Connection, *, is_attached: bool = False) -> None:
        self._connection, self._is_attached = connection, is_attached
        self._code = 0 if is_attached else 137
        """The code of a command whose supervisor was killed. The end of an attached connection is a success."""

    async def output(self) -> AsyncIterator[tuple[int, bytes]]:
        async for kind, content in self._connection.messages():
            if kind in (STDOUT, STDERR):
                yield kind, content
            elif kind == EXITED:
                self._code = 0 if self._is_attached else json.loads(content)["code"]
                return

    async def write(self, data: bytes, *, is_last: bool) -> None:
        if data:
            await self._connection.send(STDIN, data)
        if is_last:
            await self._connection.send(STDIN)

    async def resize(self, height: int, width: int) -> None:
        await self._connection.send(RESIZE, json.dumps({"Height": height, "Width": width}).encode())

    async def exit_code(self) -> int:
        return self._code

    def close(self) -> None:
        """Ends a command that still runs."""
        self._connection.close()


class Commands:
    def __init__(self, records: Records, launcher: Launcher) -> None:
        self._records, self._launcher = records, launcher

    async def execute(self, container_id: str, command: Sequence[str], wanted: RequestedStreams) -> Session:
        """Starts a command with the rights and variables of the container. Raises Rejected."""
        container = self._find(container_id)
        process = replace(
            read_container(container.directory / CONFIG).process,
            arguments=tuple(command),
            has_terminal=wanted.tty,
            has_stdin=wanted.stdin,
        )
        return Session(await self._launcher.start("exec", container.directory, process=asdict(process)))

    async def attach(self, container_id: str, wanted: RequestedStreams) -> Session:
        """Connects to the main process of a container. Raises Rejected."""
        container = self._find(container_id)
        try:
            return Session(await attach(container.directory), is_attached=True)
        except OSError as error:
            raise Rejected(StatusCode.UNKNOWN, f"cannot attach to container {container_id!r}: {error}") from error

    def _find(self, container_id: str) -> RuntimeRecord:
        container = self._records.get(CONTAINERS, container_id)
        if container.read_state() != cri.CONTAINER_RUNNING:
            raise Rejected(StatusCode.UNKNOWN, f"container {container_id!r} is not in running state")
        return container

    async def ExecSync(self, request: Any) -> Any:
        wanted = RequestedStreams(stdin=False, stdout=True, stderr=True, tty=False)
        session = await self.execute(request.container_id, request.cmd, wanted)
        try:
            async with asyncio.timeout(request.timeout or None):
                stdout, stderr = await collect_output(session)
        except TimeoutError as error:
            message = f"command {' '.join(request.cmd)!r} timed out: timeout {request.timeout}s exceeded"
            raise Rejected(StatusCode.DEADLINE_EXCEEDED, message) from error
        finally:
            session.close()
        return messages.ExecSyncResponse(stdout=stdout, stderr=stderr, exit_code=await session.exit_code())
