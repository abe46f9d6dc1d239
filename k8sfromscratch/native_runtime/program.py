"""Turns this process into the program of a container: limits its rights, and then executes the program.

The order matters. Each step needs a right that a later one removes:

    files and session ─► user ─► capabilities ─► seccomp ─► exec
"""

import ctypes
import os
import resource
import signal
import sys
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.capabilities import give_up_others, limit_bounding_set
from k8sfromscratch.native_runtime import seccomp, terminal
from k8sfromscratch.native_runtime.specification import DEFAULT_PATH, Process
from k8sfromscratch.native_runtime.users import User, find_user

_PR_SET_DUMPABLE, _PR_SET_NO_NEW_PRIVS = 4, 38
# The number of the system call is the same on all supported architectures.
_SYS_CLOSE_RANGE, _CLOSE_ON_EXEC, _DESCRIPTOR_MAX = 436, 4, 2**32 - 1
CANNOT_EXECUTE, NOT_FOUND = 126, 127
"""Exit codes with which shells and Docker report a program that does not start."""
OPEN_FILES_MAX = 1 << 20
"""The runtime's own limit can be a billion, and some programs allocate memory for each possible file."""

_libc = ctypes.CDLL(None, use_errno=True)


class ProgramError(Exception):
    """The program cannot start. The message is that of runc. `code` is 0, CANNOT_EXECUTE or NOT_FOUND."""

    def __init__(self, message: str, code: int = 0) -> None:
        super().__init__(message)
        self.code = code


def describe(error: BaseException) -> str:
    """Returns the reason of an error, without the number that Python writes before it."""
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename else error.strerror
    return str(error) or type(error).__name__


def hide_from_container() -> None:
    """Prevents that processes in the container read this one's memory and open files before it executes the program."""
    _libc.prctl(_PR_SET_DUMPABLE, 0, 0, 0, 0)


def set_oom_score(score: int) -> None:
    """Sets which processes the kernel kills first. Needs SYS_RESOURCE to lower the value, and keeps it otherwise."""
    with suppress(PermissionError):
        Path("/proc/self/oom_score_adj").write_text(str(score))


def compile_seccomp(process: Process) -> bytes:
    """Returns the seccomp program of a process, which is empty if it has none. Raises InvalidProfile.

    Must run before this process enters the container, because it may load a library.
    """
    if process.seccomp == "default":
        return seccomp.compile_default(frozenset(process.capabilities))
    return seccomp.compile_profile(seccomp.read_profile(process.seccomp)) if process.seccomp else b""


def forbid_imports() -> None:
    """Prevents that this process loads Python modules of the container, which would run with the machine's rights."""
    sys.meta_path.clear()


def execute(process: Process, profile: bytes, stdio: tuple[int, int, int]) -> None:
    """Never returns. `stdio` contains descriptors of input, output and error output. Raises ProgramError."""
    if process.app_armor:
        Path("/proc/self/attr/apparmor/exec").write_text(f"exec {process.app_armor}")
    os.setsid()
    if process.has_terminal:
        terminal.become_controlling(stdio[0])
    for number, descriptor in enumerate(stdio):
        os.dup2(descriptor, number)
    _close_others_on_exec()
    open_files = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], OPEN_FILES_MAX)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files, open_files))
    user = find_user(process.user)
    for number in range(3):
        with suppress(OSError):  # /dev/null of a read-only file system
            if process.has_terminal or not _is_null(number):
                os.fchown(number, user.uid, -1)
    _enter_directory(process.working_dir)
    environment = _build_environment(process, user)
    if profile and not process.no_new_privileges:
        seccomp.install(profile)
    _limit_rights(process, user)
    if profile and process.no_new_privileges:
        seccomp.install(profile)
    _reset_signals()
    _execute(process.arguments, environment)


def _close_others_on_exec() -> None:
    """Leaves only input and output to the program. A connection of the supervisor would let it send false messages."""
    arguments = (_SYS_CLOSE_RANGE, 3, _DESCRIPTOR_MAX, _CLOSE_ON_EXEC)
    if _libc.syscall(*map(ctypes.c_ulong, arguments)) != 0:
        raise OSError(ctypes.get_errno(), "The open files of the runtime were not closed")


def _is_null(number: int) -> bool:
    return os.fstat(number).st_rdev == os.makedev(1, 3)


def _enter_directory(path: str) -> None:
    """Creates a missing directory. Follows no link of /proc, which could lead to an open directory of the machine."""
    with Directory.at(Path("/")) as root, root.locate_in_root(path, make="directory") as found:
        try:
            os.fchdir(found)
        except NotADirectoryError:
            raise ProgramError(f"the working directory {path} is not a directory") from None


def _limit_rights(process: Process, user: User) -> None:
    limit_bounding_set(process.capabilities)
    os.setgroups(sorted({user.gid, *user.groups, *process.groups}))
    os.setresgid(user.gid, user.gid, user.gid)
    os.setresuid(user.uid, user.uid, user.uid)  # another user than root loses all capabilities
    if user.uid == 0:
        give_up_others()
    if process.no_new_privileges:
        _libc.prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)


def _build_environment(process: Process, user: User) -> dict[str, str]:
    defaults = {"PATH": DEFAULT_PATH, "HOME": user.home} | ({"TERM": "xterm"} if process.has_terminal else {})
    return defaults | {name: value for name, _, value in (entry.partition("=") for entry in process.environment)}


def _reset_signals() -> None:
    """A program would inherit that Python ignores SIGPIPE, and the fork server SIGINT. A shell could not change this."""
    for number in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
        signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def _execute(arguments: tuple[str, ...], environment: dict[str, str]) -> None:
    if not arguments:
        raise ProgramError("no command specified")
    name = arguments[0]
    paths = [name] if "/" in name else [f"{entry or '.'}/{name}" for entry in environment["PATH"].split(":")]
    denied = False
    for path in paths:
        try:
            os.execve(path, arguments, environment)
        except (FileNotFoundError, NotADirectoryError) as error:
            if os.path.exists(path):
                reason = "the interpreter or the library loader of this file is missing"
                raise ProgramError(f"exec {path}: no such file or directory: {reason}", NOT_FOUND) from error
        except PermissionError:
            denied = True
        except OSError as error:
            raise ProgramError(f"exec {path}: {(error.strerror or '').lower()}", CANNOT_EXECUTE) from error
    if denied:
        raise ProgramError(f'exec: "{name}": permission denied', CANNOT_EXECUTE)
    reason = f"stat {name}: no such file or directory" if "/" in name else "executable file not found in $PATH"
    raise ProgramError(f'exec: "{name}": {reason}', NOT_FOUND)
