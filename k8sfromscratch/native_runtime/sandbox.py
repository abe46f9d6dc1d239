"""Starts the process of a sandbox, which only sleeps. The common namespaces of a pod exist as long as it."""

import ctypes
import os
import signal
from pathlib import Path
from typing import NoReturn

from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.native_runtime import namespaces, program
from k8sfromscratch.native_runtime.control_group import ControlGroup
from k8sfromscratch.native_runtime.root import enter_empty_root
from k8sfromscratch.native_runtime.specification import Limits, Sandbox

CPU_SHARES, OOM_SCORE = 2, -998
"""Upstream's values for the sleeping container."""
_PR_SET_NAME = 15


def start_sandbox(sandbox: Sandbox, directory: Path) -> ProcessId:
    """Creates the namespaces. `directory` is the sandbox's own. Raises ProgramError and OSError."""
    group = ControlGroup(sandbox.group)
    group.create(Limits(cpu_shares=CPU_SHARES))
    shared_memory = directory / "shm"
    shared_memory.mkdir(exist_ok=True)
    if sandbox.is_pid_shared:
        namespaces.unshare(["pid"])
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        os.close(reader)
        _hold_namespaces(sandbox, group, shared_memory, writer)
    os.close(writer)
    with os.fdopen(reader, "rb") as report:  # ends when the namespaces are complete
        problem = report.read().decode()
    if problem:
        os.waitpid(pid, 0)
        group.remove()
        raise program.ProgramError(f"the sandbox did not start: {problem}")
    return ProcessId.of(pid)


def _hold_namespaces(sandbox: Sandbox, group: ControlGroup, shared_memory: Path, report: int) -> NoReturn:
    own = [name for name in ("net", "uts", "ipc") if name not in sandbox.shared_with_host]
    try:
        program.hide_from_container()
        program.forbid_imports()
        program.set_oom_score(OOM_SCORE)
        ctypes.CDLL(None).prctl(_PR_SET_NAME, b"kfs-sandbox", 0, 0, 0)
        group.add_this_process()
        namespaces.unshare(own)
        namespaces.prepare_host(sandbox.hostname, sandbox.sysctls, own)
        enter_empty_root(shared_memory)
        # In a common process namespace, this process inherits orphans. The kernel removes those that end, because their
        # signal is ignored.
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        os.closerange(0, report)
        os.closerange(report, os.sysconf("SC_OPEN_MAX"))
        while True:
            signal.pause()
    except BaseException as error:
        os.write(report, str(error or type(error).__name__).encode())
    finally:
        os._exit(1)
