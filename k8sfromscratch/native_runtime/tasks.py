"""What a child of the fork server does: start a container, a program in a container, or a sandbox.

Files in the directory of a container or sandbox:

    config.json      its description (`specification`)
    process.json     its first process, and that of its supervisor
    exit.json        how it ended
    attach           the socket for further clients
"""

import functools
import json
import os
import socket
import time
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.native_runtime import namespaces, program, root
from k8sfromscratch.native_runtime.child import start_child
from k8sfromscratch.native_runtime.control_group import ControlGroup
from k8sfromscratch.native_runtime.frames import REQUEST, STARTED, FrameDecoder, encode_frame
from k8sfromscratch.native_runtime.log_file import LogFile
from k8sfromscratch.native_runtime.sandbox import start_sandbox
from k8sfromscratch.native_runtime.seccomp import InvalidProfile
from k8sfromscratch.native_runtime.specification import Container, decode_process, decode_sandbox, read_container
from k8sfromscratch.native_runtime.supervisor import Supervisor
from k8sfromscratch.native_runtime.terminal import Terminal, open_terminal

WRITE_RETRY_S = 1.0
SUPERVISOR_OOM_SCORE = -999
"""The kernel kills supervisors last, because their containers would end too."""
CONFIG, PROCESS, EXIT, ATTACH = "config.json", "process.json", "exit.json", "attach"
START_ERROR, START_ERROR_CODE = "StartError", 128
"""The reason and the exit code with which containerd reports a container that did not start."""


@functools.cache
def read_boot() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


@dataclass(frozen=True)
class Running:
    """The processes of a container or sandbox. `boot` identifies the start of the machine that they belong to."""

    process: ProcessId
    supervisor: ProcessId
    started_ns: int
    boot: str = field(default_factory=read_boot)

    @property
    def is_alive(self) -> bool:
        return self.boot == read_boot() and self.process.is_alive

    @property
    def is_supervisor_alive(self) -> bool:
        return self.boot == read_boot() and self.supervisor.is_alive


@dataclass(frozen=True)
class Exit:
    """How a container ended. `reason` is that of Kubernetes: Completed, Error, OOMKilled or StartError."""

    code: int
    reason: str
    finished_ns: int
    message: str = ""


def read_running(directory: Path) -> Running | None:
    fields = _read(directory / PROCESS)
    if fields is None:
        return None
    processes = {name: ProcessId(*fields[name]) for name in ("process", "supervisor")}
    return Running(**fields | processes)


def read_exit(directory: Path) -> Exit | None:
    fields = _read(directory / EXIT)
    return None if fields is None else Exit(**fields)


def write_file(path: Path, content: Any) -> None:
    """Replaces a file, so that no process reads a part of it."""
    replace_file(path, (content if isinstance(content, str) else json.dumps(content)).encode())


def serve_request(client: socket.socket) -> None:
    """Receives one request, and handles it until the container or program ends."""
    decoder, request = FrameDecoder(), None
    while request is None:
        data = client.recv(64 * 1024)
        if not data:
            return
        request = next((json.loads(content) for kind, content in decoder.receive(data) if kind == REQUEST), None)
    action = {"container": _run_container, "exec": _run_program, "sandbox": _run_sandbox}[request["action"]]
    try:
        action(client, Path(request["directory"]), request)
    except program.ProgramError as error:
        _answer(client, error=str(error), code=error.code)
    except (OSError, InvalidProfile) as error:
        _answer(client, error=program.describe(error))


def _run_container(client: socket.socket, directory: Path, request: dict[str, Any]) -> None:
    program.set_oom_score(SUPERVISOR_OOM_SCORE)
    container = read_container(directory / CONFIG)
    group = ControlGroup(container.group)
    log = LogFile(Path(container.log)) if container.log else None
    try:
        group.create(container.limits)
        _enter_process_namespace(container)
        sandbox = container.namespaces.sandbox.open() if container.namespaces.sandbox else None
        child = start_child(container.process, lambda: _enter_container(container, group, directory, sandbox))
        running = Running(ProcessId.of(child.pid), ProcessId.of(os.getpid()), time.time_ns())
        write_file(directory / PROCESS, asdict(running))
        listener = None if request.get("ends_with_client") else _listen(directory)
    except Exception as error:
        group.remove()
        _record_exit(directory, Exit(START_ERROR_CODE, START_ERROR, time.time_ns(), str(error)))
        raise
    supervisor = Supervisor(child, log=log, listener=listener, is_stdin_once=container.is_stdin_once)
    _answer(client, pid=child.pid)
    supervisor.add_client(client)
    code = supervisor.run()
    finished_ns, oom_kills = time.time_ns(), group.count_oom_kills()
    reason = "OOMKilled" if oom_kills else "Error" if code else "Completed"
    group.remove()  # also ends processes that are not in a process namespace of the container
    _record_exit(directory, Exit(code, reason, finished_ns))
    supervisor.say_goodbye()


def _record_exit(directory: Path, end: Exit) -> None:
    """Writes the file. If the disk is full, waits for space, because nothing else knows the exit code."""
    while directory.exists():
        with suppress(OSError):
            return write_file(directory / EXIT, asdict(end))
        time.sleep(WRITE_RETRY_S)


def _enter_process_namespace(container: Container) -> None:
    """Selects the process namespace of this process's children."""
    if container.namespaces.pid is not None:
        namespaces.join(container.namespaces.pid.open(), ["pid"])
    elif "pid" not in container.namespaces.shared_with_host:
        namespaces.unshare(["pid"])


def _enter_container(
    container: Container, group: ControlGroup, directory: Path, sandbox: int | None
) -> Terminal | None:
    """Moves this process to the container: its control group, its namespaces, and its files."""
    program.set_oom_score(container.process.oom_score)
    group.add_this_process()
    shared = container.namespaces.shared_with_host
    own = [name for name in ("net", "uts", "ipc") if name not in shared]
    if sandbox is not None:
        namespaces.join(sandbox, own)
    else:
        namespaces.unshare(own)
        namespaces.prepare_host(container.hostname, {}, own)
    namespaces.unshare([name for name in ("cgroup",) if name not in shared])
    return root.enter_root(container, directory, sandbox)


def _run_program(client: socket.socket, directory: Path, request: dict[str, Any]) -> None:
    """Runs one more program in a running container (exec)."""
    container, process = read_container(directory / CONFIG), decode_process(request["process"])
    running = read_running(directory)
    if running is None or not running.is_alive:
        raise program.ProgramError("the container does not run")
    first, group = running.process.open(), ControlGroup(container.group)

    def enter() -> Terminal | None:
        program.set_oom_score(container.process.oom_score)
        group.add_this_process()
        namespaces.join(first, ["mnt", "net", "uts", "ipc", "cgroup"])
        if not process.has_terminal:
            return None
        with Directory.at(Path("/")) as files:
            return open_terminal(files)

    namespaces.join(first, ["pid"])
    child = start_child(process, enter)
    supervisor = Supervisor(child)
    _answer(client, pid=child.pid)
    supervisor.add_client(client)
    supervisor.run()
    supervisor.say_goodbye()


def _run_sandbox(client: socket.socket, directory: Path, request: dict[str, Any]) -> None:
    process = start_sandbox(decode_sandbox(json.loads((directory / CONFIG).read_text())), directory)
    write_file(directory / PROCESS, asdict(Running(process, process, time.time_ns())))
    _answer(client, pid=process.pid)


def _listen(directory: Path) -> socket.socket:
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    with Directory.at(directory) as place:
        with suppress(FileNotFoundError):
            os.unlink(ATTACH, dir_fd=place.descriptor)
        listener.bind(socket_path(place))
    listener.listen()
    return listener


def socket_path(directory: Directory) -> str:
    """Returns a short path, because the kernel limits paths of sockets to 107 characters."""
    return f"/proc/self/fd/{directory.descriptor}/{ATTACH}"


def _answer(client: socket.socket, **fields: Any) -> None:
    with suppress(BrokenPipeError, ConnectionResetError):
        client.sendall(encode_frame(STARTED, json.dumps(fields).encode()))


def _read(path: Path) -> Any:
    try:
        return json.loads(path.read_text())
    except FileNotFoundError:
        return None
