"""Holds a running program: passes on its input and output, writes its log, and reads its exit code.

Each container has a supervisor in a process of its own. The runtime can therefore end and start again, and the container
keeps its terminal, its log and its exit code.
"""

import json
import os
import selectors
import socket
from contextlib import suppress
from dataclasses import dataclass, field

from k8sfromscratch.native_runtime import terminal
from k8sfromscratch.native_runtime.child import Child
from k8sfromscratch.native_runtime.frames import (
    EXITED,
    REOPEN_LOG,
    RESIZE,
    STDIN,
    FrameDecoder,
    encode_frame,
)
from k8sfromscratch.native_runtime.log_file import LogFile

CHUNK_BYTES = 64 * 1024
PENDING_BYTES_MAX = 1 << 20
"""If a client has this much output to receive, the supervisor reads no more from the program."""
PIPE_BYTES_MAX = 1 << 20
"""The most that a pipe can contain when its program ends."""
LAST_OUTPUT_S = 5.0
"""How long clients may take to receive the last output after the program has ended."""

READ, WRITE = selectors.EVENT_READ, selectors.EVENT_WRITE


@dataclass(eq=False)
class _Client:
    connection: socket.socket
    pending: bytearray = field(default_factory=bytearray)
    decoder: FrameDecoder = field(default_factory=FrameDecoder)


class Supervisor:
    """`listener` accepts further clients (attach). Without it, the program is killed if the only client leaves."""

    def __init__(
        self,
        child: Child,
        *,
        log: LogFile | None = None,
        listener: socket.socket | None = None,
        is_stdin_once: bool = False,
    ) -> None:
        self._child, self._log, self._listener, self._is_stdin_once = child, log, listener, is_stdin_once
        self._clients: list[_Client] = []
        self._input = bytearray()
        self._is_input_ending = False
        self._selector = selectors.DefaultSelector()
        self._exit_code: int | None = None

    def add_client(self, connection: socket.socket) -> None:
        connection.setblocking(False)
        self._clients.append(_Client(connection))

    def run(self) -> int:
        """Returns the exit code after the program has ended. For a signal, this is 128 and its number."""
        for descriptor in (*self._child.outputs, *([] if self._child.input is None else [self._child.input])):
            os.set_blocking(descriptor, False)
        if self._listener is not None:
            self._listener.setblocking(False)
        while self._exit_code is None:
            for descriptor, events in self._wait():
                self._handle(descriptor, events)
        return self._exit_code

    def _wait(self) -> list[tuple[int, int]]:
        """Waits until a descriptor is ready. The set of interesting ones depends on what is pending."""
        is_full = any(len(client.pending) > PENDING_BYTES_MAX for client in self._clients)
        wanted = {self._child.pidfd: READ}
        if not is_full:
            wanted |= dict.fromkeys(self._child.outputs, READ)
        if self._child.input is not None and self._input:
            wanted[self._child.input] = wanted.get(self._child.input, 0) | WRITE
        if self._listener is not None:
            wanted[self._listener.fileno()] = READ
        is_input_full = len(self._input) > PENDING_BYTES_MAX
        for client in self._clients:
            events = (0 if is_input_full else READ) | (WRITE if client.pending else 0)
            if events:
                wanted[client.connection.fileno()] = events
        registered = {key.fd: key.events for key in self._selector.get_map().values()}
        for descriptor in registered.keys() - wanted.keys():
            self._selector.unregister(descriptor)
        for descriptor, events in wanted.items():
            if descriptor not in registered:
                self._selector.register(descriptor, events)
            elif registered[descriptor] != events:
                self._selector.modify(descriptor, events)
        return [(key.fd, events) for key, events in self._selector.select()]

    def _handle(self, descriptor: int, events: int) -> None:
        if descriptor == self._child.pidfd:
            return self._finish()
        if self._listener is not None and descriptor == self._listener.fileno():
            with suppress(BlockingIOError):
                self.add_client(self._listener.accept()[0])
            return None
        if descriptor == self._child.input and events & WRITE:
            self._write_input()
        if descriptor in self._child.outputs and events & READ:
            self._read_output(descriptor)
        for client in [client for client in self._clients if client.connection.fileno() == descriptor]:
            if events & WRITE:
                self._send(client)
            if events & READ and client in self._clients:
                self._receive(client)
        return None

    # The program

    def _read_output(self, descriptor: int) -> bool:
        """Passes on what is available. Returns whether there may be more."""
        try:
            data = os.read(descriptor, CHUNK_BYTES)
        except BlockingIOError:
            return False
        except OSError:  # a terminal whose last program has closed it
            data = b""
        if not data:
            self._close_output(descriptor)
            return False
        stream = self._child.outputs[descriptor]
        if self._log is not None:
            self._log.write(stream, data)
        for client in self._clients:
            client.pending += encode_frame(stream, data)
        return True

    def _close_output(self, descriptor: int) -> None:
        del self._child.outputs[descriptor]
        if descriptor != self._child.input:
            self._forget(descriptor)
            os.close(descriptor)

    def _write_input(self) -> None:
        assert self._child.input is not None
        try:
            del self._input[: os.write(self._child.input, self._input[:CHUNK_BYTES])]
        except BlockingIOError:
            return
        except OSError:  # the program has closed its input
            self._input.clear()
            self._is_input_ending = True
        if self._is_input_ending and not self._input:
            self._close_input()

    def _close_input(self) -> None:
        if self._child.input is not None and not self._child.is_terminal:
            self._forget(self._child.input)
            os.close(self._child.input)
            self._child.input = None

    def _finish(self) -> None:
        """Reads the exit code and what the program has written before its end."""
        _, status = os.waitpid(self._child.pid, 0)
        code = os.waitstatus_to_exitcode(status)
        for descriptor in list(self._child.outputs):
            # Not until the end of the output: another process can still have it open.
            for _ in range(PIPE_BYTES_MAX // CHUNK_BYTES):
                if not self._read_output(descriptor):
                    break
                for client in list(self._clients):
                    self._send_rest(client, limit_bytes=PENDING_BYTES_MAX)
        if self._log is not None:
            self._log.finish()
        self._exit_code = code if code >= 0 else 128 - code

    def say_goodbye(self) -> None:
        """Sends the exit code to the clients, after the owner of the supervisor has recorded it."""
        for client in list(self._clients):
            client.pending += encode_frame(EXITED, json.dumps({"code": self._exit_code}).encode())
            self._send_rest(client)
            client.connection.close()

    # Clients

    def _send_rest(self, client: _Client, limit_bytes: int = 0) -> None:
        """Sends until at most `limit_bytes` are pending. Gives up on a client that does not receive them in time."""
        if len(client.pending) <= limit_bytes:
            return
        client.connection.settimeout(LAST_OUTPUT_S)
        try:
            client.connection.sendall(client.pending)
            client.pending.clear()
            client.connection.setblocking(False)
        except OSError:
            self._remove(client)

    def _send(self, client: _Client) -> None:
        try:
            del client.pending[: client.connection.send(client.pending)]
        except BlockingIOError:
            return
        except OSError:
            self._remove(client)

    def _receive(self, client: _Client) -> None:
        try:
            data = client.connection.recv(CHUNK_BYTES)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            return self._remove(client)
        for kind, content in client.decoder.receive(data):
            if kind == STDIN and content:
                self._input += content if self._child.input is not None else b""
            elif kind == STDIN and (self._is_stdin_once or self._listener is None):
                self._is_input_ending = True
                if not self._input:
                    self._close_input()
            elif kind == RESIZE and self._child.is_terminal and self._child.input is not None:
                size = json.loads(content)
                terminal.set_size(self._child.input, size["Height"], size["Width"])
            elif kind == REOPEN_LOG:
                client.pending += encode_frame(REOPEN_LOG, self._reopen_log())
        return None

    def _reopen_log(self) -> bytes:
        """Returns the reason if it is not possible."""
        try:
            if self._log is not None:
                self._log.reopen()
        except OSError as error:
            return str(error).encode()
        return b""

    def _remove(self, client: _Client) -> None:
        self._forget(client.connection.fileno())
        client.connection.close()
        self._clients.remove(client)
        if self._listener is None and not self._clients:
            with suppress(ProcessLookupError):
                os.kill(self._child.pid, 9)

    def _forget(self, descriptor: int) -> None:
        if descriptor in self._selector.get_map():
            self._selector.unregister(descriptor)
