"""Starts a program as a child of this process, with pipes or a terminal for its input and output."""

import array
import json
import os
import socket
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.linux.processes import open_pidfd
from k8sfromscratch.native_runtime import program
from k8sfromscratch.native_runtime.frames import STDERR, STDOUT
from k8sfromscratch.native_runtime.specification import Process
from k8sfromscratch.native_runtime.terminal import Terminal

_MESSAGE_BYTES_MAX = 64 * 1024
_PRELOADED = array
"""`socket.send_fds` imports this module when it is called, which `forbid_imports` would prevent."""


@dataclass
class Child:
    """A running program. `outputs` maps descriptors to STDOUT or STDERR. `input` is None if the program has no input.

    A terminal has the same descriptor for both.
    """

    pid: int
    outputs: dict[int, int]
    input: int | None = None
    is_terminal: bool = False
    pidfd: int = field(init=False)

    def __post_init__(self) -> None:
        self.pidfd = open_pidfd(self.pid)


def start_child(process: Process, enter: Callable[[], Terminal | None]) -> Child:
    """Runs `enter` and then the program in a child. Raises ProgramError if one of them fails.

    `enter` moves the child to the container, and returns its terminal if the process has one.
    """
    profile = program.compile_seccomp(process)
    report, child_report = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    inner, outer = _make_pipes(process)
    pid = os.fork()
    if pid == 0:
        _run(process, profile, enter, inner, child_report)
    child_report.close()
    for descriptor in inner:
        os.close(descriptor)
    failure: dict[str, Any] = {}
    with report:
        while True:  # the connection ends when the child executes the program
            data, descriptors, _, _ = socket.recv_fds(report, _MESSAGE_BYTES_MAX, 1)
            if not data:
                break
            outer += descriptors
            failure |= json.loads(data)
    if failure:
        os.waitpid(pid, 0)
        for descriptor in outer:
            os.close(descriptor)
        raise program.ProgramError(**failure)
    if process.has_terminal:
        return Child(pid, {outer[0]: STDOUT}, outer[0], is_terminal=True)
    return Child(pid, {outer[0]: STDOUT, outer[1]: STDERR}, outer[2] if process.has_stdin else None)


def _make_pipes(process: Process) -> tuple[list[int], list[int]]:
    """Returns the child's descriptors (input, output, error output) and this process's (output, error output, input)."""
    if process.has_terminal:
        return [], []
    (output, child_output), (errors, child_errors) = os.pipe(), os.pipe()
    if not process.has_stdin:
        return [os.open("/dev/null", os.O_RDONLY), child_output, child_errors], [output, errors]
    child_input, input_ = os.pipe()
    return [child_input, child_output, child_errors], [output, errors, input_]


def _run(
    process: Process,
    profile: bytes,
    enter: Callable[[], Terminal | None],
    stdio: list[int],
    report: socket.socket,
) -> None:
    """Runs in the child, and never returns."""
    try:
        program.hide_from_container()
        program.forbid_imports()
        terminal = enter()
        if terminal is not None:
            socket.send_fds(report, [json.dumps({}).encode()], [terminal.master])
            stdio = [terminal.slave] * 3
        program.execute(process, profile, (stdio[0], stdio[1], stdio[2]))
    except BaseException as error:
        message = f"unable to start container process: {program.describe(error)}"
        code = error.code if isinstance(error, program.ProgramError) else 0
        report.send(json.dumps({"message": message, "code": code}).encode())
    finally:
        os._exit(1)
