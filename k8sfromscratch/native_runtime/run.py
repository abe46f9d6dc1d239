"""Runs one container in the foreground: `kfs run IMAGE COMMAND`.

The container ends with this process, and nothing of it remains. If this process is killed, the next one deletes its files.
"""

import json
import os
import secrets
import select
import signal
import socket
import termios
import tty
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.core.containers.protected_paths import MASKED_PATHS, READONLY_PATHS
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.file_locks import hold_lock, lock_file
from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.native_runtime.control_group import ControlGroup
from k8sfromscratch.native_runtime.fork_server import request_connection, start_fork_server
from k8sfromscratch.native_runtime.frames import (
    EXITED,
    REQUEST,
    RESIZE,
    STARTED,
    STDERR,
    STDIN,
    STDOUT,
    FrameDecoder,
    encode_frame,
)
from k8sfromscratch.native_runtime.images import ImageError, ImageStore, StoredImage
from k8sfromscratch.native_runtime.specification import Container, Limits, Mount, Namespaces, Process, encode
from k8sfromscratch.native_runtime.tasks import CONFIG

CHUNK_BYTES = 64 * 1024
CONTROL_GROUP = "/kfs"
ARCHIVE_SUFFIXES = (".tar", ".tar.gz", ".tgz")
FORWARDED = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2)
ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)


class RunError(Exception):
    """The container cannot start. The message contains the remedy if there is one. `code` is that of ProgramError."""

    def __init__(self, message: str, code: int = 0) -> None:
        super().__init__(message)
        self.code = code


@dataclass(frozen=True)
class RunOptions:
    """Settings of one container. Empty values select those of the image."""

    command: Sequence[str] = ()
    environment: Sequence[str] = ()
    mounts: Sequence[Mount] = ()
    user: str = ""
    working_dir: str = ""
    memory_bytes: int = 0
    has_host_network: bool = True
    has_terminal: bool = False
    has_stdin: bool = False


def find_image(store: ImageStore, name: str) -> StoredImage:
    """Returns an image by its name, or that of an archive. Pulls an image that is missing. Raises ImageError."""
    if Path(name).is_file():
        return store.load_archive(Path(name))[0]
    if name.startswith((".", "/")) or name.endswith(ARCHIVE_SUFFIXES):
        raise ImageError(f"there is no file {name}")
    if image := store.find(name):
        return image
    # Imported only for a download, because loading TLS takes as long as starting a container.
    from k8sfromscratch.native_runtime.registry import pull_image

    try:
        return pull_image(store, name)
    except ImageError as error:
        remedy = f"if Docker has the image, run `docker save {name} > image.tar`, and use image.tar as the name"
        raise ImageError(f"{error}; {remedy}") from error


def run_container(root: Path, image: StoredImage, options: RunOptions) -> int:
    """Runs a container until it ends, and returns its exit code. Needs root. Raises RunError."""
    store = ImageStore(root)
    with ExitStack() as stack:
        directory = stack.enter_context(_own_directory(root / "runs"))
        container = _describe(image, options, store, directory.name)
        (directory / CONFIG).write_text(encode(container))
        process, control = start_fork_server()
        stack.callback(process.wait)
        stack.enter_context(control)
        connection = stack.enter_context(request_connection(control))
        request = {"action": "container", "directory": str(directory), "ends_with_client": True}
        connection.sendall(encode_frame(REQUEST, json.dumps(request).encode()))
        return _Session(connection, options).run()


def _describe(image: StoredImage, options: RunOptions, store: ImageStore, name: str) -> Container:
    config = store.complete(image).config
    # A command replaces the image's default arguments, and not its entry point.
    arguments = (*(config.get("Entrypoint") or ()), *(options.command or config.get("Cmd") or ()))
    return Container(
        process=Process(
            arguments=arguments,
            environment=(*(config.get("Env") or ()), *options.environment),
            working_dir=options.working_dir or config.get("WorkingDir") or "/",
            user=options.user or config.get("User") or "0",
            has_terminal=options.has_terminal,
            has_stdin=options.has_stdin,
        ),
        layers=tuple(str(store.layer_path(layer)) for layer in image.layers),
        group=f"{CONTROL_GROUP}/{name}",
        hostname=name,
        namespaces=Namespaces(shared_with_host=("net",) if options.has_host_network else ()),
        mounts=(*_network_files(options), *options.mounts),
        masked_paths=MASKED_PATHS,
        readonly_paths=READONLY_PATHS,
        limits=Limits(memory_bytes=options.memory_bytes),
    )


def _network_files(options: RunOptions) -> list[Mount]:
    """With the machine's network, the container needs the machine's name servers."""
    paths = ["/etc/resolv.conf", "/etc/hosts"] if options.has_host_network else []
    return [Mount(path, path, is_readonly=True) for path in paths if Path(path).exists()]


@contextmanager
def _own_directory(runs: Path) -> Iterator[Path]:
    """Yields a new directory, and deletes it at the end. Also deletes those of processes that were killed."""
    runs.mkdir(parents=True, exist_ok=True, mode=0o700)
    name = secrets.token_hex(6)
    with Directory.at(runs) as parent, ExitStack() as stack:
        with hold_lock(parent.descriptor):
            for left in parent.entries():
                with parent.open_directory(left) as directory:
                    if lock_file(directory.descriptor, wait=False):
                        _delete(parent, left)
            own = stack.enter_context(parent.make_directory(name, 0o700))
            lock_file(own.descriptor)
        try:
            yield runs / name
        finally:
            _delete(parent, name)


def _delete(runs: Directory, name: str) -> None:
    ControlGroup(f"{CONTROL_GROUP}/{name}").remove()
    runs.delete(name)


class _Session:
    """Connects the input, output and signals of this process with those of the container."""

    def __init__(self, connection: socket.socket, options: RunOptions) -> None:
        self._connection, self._options = connection, options
        self._process: ProcessId | None = None
        self._signals: set[int] = set()
        self._code: int | None = None
        self._pending = bytearray()
        """Messages for the container that are not sent yet."""
        self._has_input = False
        self._output_error: OSError | None = None

    def run(self) -> int:
        decoder, connection = FrameDecoder(), self._connection.fileno()
        with self._received_signals() as signals, self._raw_terminal():
            while self._code is None:
                ready = self._wait(signals)
                if signals.fileno() in ready:
                    for number in signals.recv(CHUNK_BYTES):
                        self._handle_signal(number)
                if ready.get(connection, 0) & select.POLLOUT:
                    self._send()
                if ready.get(connection, 0) & ~select.POLLOUT:
                    for kind, content in decoder.receive(self._receive()):
                        self._handle(kind, content)
                if 0 in ready:
                    data = os.read(0, CHUNK_BYTES)
                    self._pending += encode_frame(STDIN, data)
                    self._has_input = bool(data)
        if isinstance(self._output_error, BrokenPipeError):
            return 128 + signal.SIGPIPE  # like a program that writes to a closed pipe
        if self._output_error is not None:
            raise RunError(f"the output of the container was not written: {self._output_error.strerror}")
        return self._code

    def _wait(self, signals: socket.socket) -> dict[int, int]:
        """Returns the descriptors that are ready, with their events.

        Reads no more input while some is pending, but always output: a container that cannot write reads no input either.
        """
        poll = select.poll()  # unlike epoll, it supports regular files as input
        poll.register(signals, select.POLLIN)
        poll.register(self._connection, select.POLLIN | (select.POLLOUT if self._pending else 0))
        if self._has_input and not self._pending:
            poll.register(0, select.POLLIN)
        return dict(poll.poll())

    def _send(self) -> None:
        try:
            del self._pending[: self._connection.send(self._pending, socket.MSG_DONTWAIT)]
        except BlockingIOError:
            return
        except OSError:  # the container has ended, and its exit code is the next message
            self._pending.clear()

    def _receive(self) -> bytes:
        with suppress(ConnectionResetError):
            if data := self._connection.recv(CHUNK_BYTES):
                return data
        raise RunError("the process that holds the container was killed")

    def _handle(self, kind: int, content: bytes) -> None:
        if kind in (STDOUT, STDERR):
            self._write(1 if kind == STDOUT else 2, content)
        elif kind == STARTED:
            fields = json.loads(content)
            if "error" in fields:
                raise RunError(fields["error"], fields.get("code", 0))
            with suppress(ProcessLookupError):  # it may have ended already
                self._process = ProcessId.of(fields["pid"])
            self._has_input = self._options.has_stdin
            self._resize()
        elif kind == EXITED:
            self._code = json.loads(content)["code"]

    def _write(self, descriptor: int, content: bytes) -> None:
        """Kills the container if its output cannot be written, for example because `head` has read enough."""
        while content and self._output_error is None:
            try:
                content = content[os.write(descriptor, content) :]
            except BlockingIOError:  # another program has changed the mode of a common terminal or pipe
                select.select([], [descriptor], [])
            except OSError as error:
                self._output_error = error
                if self._process is not None:
                    self._process.send_signal(signal.SIGKILL)

    @contextmanager
    def _received_signals(self) -> Iterator[socket.socket]:
        """Yields a socket that receives the numbers of signals, so that they never interrupt other work."""
        reader, writer = socket.socketpair()
        writer.setblocking(False)
        before = {number: signal.signal(number, lambda *_: None) for number in (*FORWARDED, signal.SIGWINCH)}
        signal.set_wakeup_fd(writer.fileno())
        try:
            with reader, writer:
                yield reader
        finally:
            signal.set_wakeup_fd(-1)
            for number, handler in before.items():
                signal.signal(number, handler)

    def _handle_signal(self, number: int) -> None:
        """Sends the signal to the container. The first process of a namespace ignores signals that it does not handle, so
        the second attempt to end it kills it.
        """
        if number == signal.SIGWINCH:
            self._resize()
        elif self._process is not None:
            self._process.send_signal(signal.SIGKILL if number in self._signals and number in ENDING else number)
            self._signals.add(number)

    def _resize(self) -> None:
        if self._options.has_terminal:
            with suppress(OSError):  # the output is not a terminal
                columns, lines = os.get_terminal_size()
                size = json.dumps({"Height": lines, "Width": columns}).encode()
                self._pending += encode_frame(RESIZE, size)

    @contextmanager
    def _raw_terminal(self) -> Iterator[None]:
        """Sends all keys to the container, also Ctrl-C."""
        if not (self._options.has_terminal and self._options.has_stdin and os.isatty(0)):
            yield
            return
        before = termios.tcgetattr(0)
        tty.setraw(0)
        try:
            yield
        finally:
            termios.tcsetattr(0, termios.TCSADRAIN, before)
