"""CRI's methods for commands in containers, and the streams of exec and attach."""

import asyncio
import os
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.components.cri_dockerd.engine import Engine, Stream, read_output
from k8sfromscratch.core.protocols.streams.remotecommand import RequestedStreams
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.streaming import collect_output, write_stream

EXIT_POLL_S = 0.02


@dataclass(frozen=True, slots=True)
class Session:
    """A running command. `change_size` expects the height and width of the terminal. `wait` returns the exit code."""

    stream: Stream
    is_tty: bool
    change_size: Callable[[int, int], Awaitable[object]]
    wait: Callable[[], Awaitable[int]]

    def output(self) -> AsyncIterator[tuple[int, bytes]]:
        return read_output(self.stream[0], is_tty=self.is_tty)

    async def write(self, data: bytes, *, is_last: bool) -> None:
        await write_stream(self.stream[1], data, is_last=is_last)

    async def resize(self, height: int, width: int) -> None:
        await self.change_size(height, width)

    async def exit_code(self) -> int:
        return await self.wait()

    def close(self) -> None:
        self.stream[1].close()


class Commands:
    def __init__(self, engine: Engine) -> None:
        self._engine = engine

    async def execute(self, container_id: str, command: Sequence[str], wanted: RequestedStreams) -> Session:
        """Starts a command in a container. Raises Rejected."""
        session, _ = await self._execute(container_id, command, wanted)
        return session

    async def _execute(
        self, container_id: str, command: Sequence[str], wanted: RequestedStreams
    ) -> tuple[Session, str]:
        streams = {"stdin": wanted.stdin, "stdout": wanted.stdout, "stderr": wanted.stderr, "tty": wanted.tty}
        created = await self._engine.call(lambda client: client.exec_create(container_id, list(command), **streams))
        exec_id: str = created["Id"]
        stream = await self._engine.open_stream(f"/exec/{exec_id}/start", {"Detach": False, "Tty": wanted.tty})

        async def resize(height: int, width: int) -> None:
            await self._engine.call(lambda client: client.exec_resize(exec_id, height, width))

        return Session(stream, wanted.tty, resize, lambda: self._wait(exec_id)), exec_id

    async def _wait(self, exec_id: str) -> int:
        """Docker ends the output shortly before it stores the exit code."""
        while (state := await self._inspect(exec_id))["Running"]:
            await asyncio.sleep(EXIT_POLL_S)
        return int(state["ExitCode"] or 0)

    async def _inspect(self, exec_id: str) -> dict[str, Any]:
        found: dict[str, Any] = await self._engine.call(lambda client: client.exec_inspect(exec_id))
        return found

    async def attach(self, container_id: str, wanted: RequestedStreams) -> Session:
        """Connects to the main process of a container. Raises Rejected."""
        container = await self._engine.inspect(container_id)
        streams = {"stdin": wanted.stdin, "stdout": wanted.stdout, "stderr": wanted.stderr}
        query = "&".join(["stream=1", *(f"{name}=1" for name, is_wanted in streams.items() if is_wanted)])
        stream = await self._engine.open_stream(f"/containers/{container_id}/attach?{query}", {})

        async def resize(height: int, width: int) -> None:
            await self._engine.call(lambda client: client.resize(container_id, height, width))

        async def exit_code() -> int:
            return 0  # like containerd: the end of the connection is a success

        return Session(stream, container["Config"]["Tty"], resize, exit_code)

    async def ExecSync(self, request: Any) -> Any:
        wanted = RequestedStreams(stdin=False, stdout=True, stderr=True, tty=False)
        session, exec_id = await self._execute(request.container_id, request.cmd, wanted)
        try:
            async with asyncio.timeout(request.timeout or None):
                stdout, stderr = await collect_output(session)
                code = await session.exit_code()
        except TimeoutError as error:
            if pid := (await self._inspect(exec_id))["Pid"]:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            message = f"command {' '.join(request.cmd)!r} timed out: timeout {request.timeout}s exceeded"
            raise Rejected(StatusCode.DEADLINE_EXCEEDED, message) from error
        finally:
            session.close()
        return messages.ExecSyncResponse(stdout=stdout, stderr=stderr, exit_code=code)
