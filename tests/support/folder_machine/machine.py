"""The `Connection` to a machine in a folder. The package describes how it works, and why it is safe."""

import copy
import io
import os
import re
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext, suppress
from functools import cache, partial
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.packing import pack_tool
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.shell import TOOL_DIRECTORY, Presence, Result, Shell
from tests.support.folder_machine import confinement, system
from tests.support.folder_machine.folder import Broken, Folder
from tests.support.folder_machine.system import Reply, System
from tests.support.folder_machine.tool import TIMEOUT_FACTOR, call_tool
from tests.support.requirements import skip_or_fail

READING = (
    *("sh", "bash", "awk", "base64", "cat", "comm", "cut", "date", "dd", "df", "du", "find", "flock", "grep", "gzip"),
    *("head", "ls", "realpath", "sed", "seq", "sha256sum", "sleep", "sort", "split", "stat", "tac", "tail", "timeout"),
    *("tr", "xargs"),
)
"""Real programs that are no steps. The kernel confines the few uses that write, such as `find -delete`."""
CHANGING = ("rm", "mv", "cp", "mkdir", "rmdir", "touch", "chmod", "chown", "tar")
"""Real programs whose calls are steps."""
STAND_IN = Path(__file__).with_name("stand_in.sh")
ABSOLUTE_PATH = re.compile(
    r"""(?<![\w/.*?})\]])(?<!\w")/(?=(?:bin|boot|etc|home|lib|mnt|opt|proc|root|run|sbin|srv|sys|tmp|usr|var)\b)"""
)
"""Matches the first slash of a path in a command."""
WITHOUT_BUILT_IN_KILL = 'kill() { "$KFS_PROGRAMS/kill" "$@"; }\n'


class FolderMachine(Folder):
    """A machine that has only an operating system. `remote` runs commands on it."""

    presence = Presence.ACTIVE

    def __init__(self, directory: Path, programs: Path, address: str) -> None:
        super().__init__(directory / "root")
        self.address = address
        self.local_process: int | None = None
        self.system = System(self)
        self.remote = MasterRemote(Shell("machine", self, TIMEOUT_FACTOR))
        self.commands: list[str] = []
        """What `remote` has sent as arguments, which each user of a machine can read."""
        self.stdin_bytes_max: int | None = None
        """The connection breaks after this much of a command's standard input."""
        self._programs = programs
        self._directory = directory
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._running: list[subprocess.Popen[bytes]] = []
        self._one_program = threading.Lock()
        """The tool has threads, but only one of them may accept the calls of stand-ins."""
        self._services: dict[str, subprocess.Popen[bytes]] = {}
        for path in ("/run", "/tmp", "/usr", "/var/lib", "/sys/class/net", "/sys/fs/cgroup", layout.UNITS):
            self.make_directory(path)
        for path in ("/bin", "/usr/bin"):
            (self / path).symlink_to(programs)

    def install_python(self, *, with_tool: bool = True) -> None:
        self.make_directory(f"{layout.VENV}/bin")
        (self / layout.PYTHON).symlink_to(STAND_IN)
        if with_tool:
            self.make_directory(f"{TOOL_DIRECTORY}/{pack_tool()[0]}")

    def install_service(self, name: str, *flags: str) -> None:
        """Writes a unit as a deployment does, and starts it."""
        command = " \\\n    ".join((name, *flags))
        self.write(f"{layout.UNITS}/{name}.service", f"Environment=KFS_INPUTS=0123\nExecStart={command}\n")
        self.system.active.add(f"{name}.service")
        self.system.enabled.add(f"{name}.service")

    def replace_program(self, name: str, output: str) -> None:
        """Makes a program a stand-in, or adds it."""
        (self._programs / name).unlink(missing_ok=True)
        (self._programs / name).symlink_to(STAND_IN)
        self.system.outputs[name] = output

    def hang_up(self) -> None:
        """Sends the signal of a closed connection to the running command."""
        os.killpg(self._running[-1].pid, signal.SIGHUP)

    def save(self) -> Callable[[], None]:
        restore_files = super().save()
        state = {name: copy.copy(value) for name, value in vars(self.system).items() if not name.startswith("_")}

        def restore() -> None:
            restore_files()
            vars(self.system).update(copy.deepcopy(state))

        return restore

    def close(self) -> None:
        for process in self._services.values():
            _end(process)
        self._listener.close()

    # The connection

    def run(self, command: str, stdin: str, timeout_s: float) -> Result:
        """Ignores the time limit, because that of pytest ends a hang."""
        self.commands.append(command)
        if command == "sh":
            stdin = self._move_paths(stdin)
        if "--absolute-names" in command:
            stdin = self._move_archive(stdin)
        words = ["sh", "-c", WITHOUT_BUILT_IN_KILL + self._move_paths(command)]
        reply = self._run_process(words, stdin[: self.stdin_bytes_max])
        if missing := re.search(r".*: (command )?not found$", reply.stderr, re.MULTILINE):
            pytest.fail(f"{missing[0]}: add the program to a list in {__name__} or {system.__name__}")
        stdout, stderr = (text.replace(str(self.root), "").removesuffix("\n") for text in (reply.stdout, reply.stderr))
        return Result(reply.code == 0, stdout, stderr)

    def reopen(self) -> None:
        """It has no connection."""

    def forward_port(self, port: int) -> AbstractContextManager[int | None]:
        return nullcontext()

    def _move_paths(self, script: str) -> str:
        return ABSOLUTE_PATH.sub(f"{self.root}/", script)

    def _move_archive(self, text: str) -> str:
        """Also makes the user of the tests the owner of all files."""
        moved = io.BytesIO()
        with (
            tarfile.open(fileobj=io.BytesIO(text.encode())) as source,
            tarfile.open(fileobj=moved, mode="w", format=tarfile.GNU_FORMAT) as target,
        ):
            for entry in source:
                entry.name = str(self / entry.name)
                entry.uname = entry.gname = ""
                entry.uid = os.geteuid()
                entry.gid = os.getegid()
                target.addfile(entry, source.extractfile(entry))
        return moved.getvalue().decode()

    # Processes

    def _start(self, words: list[str], **options: Any) -> subprocess.Popen[bytes]:
        variables = {"KFS_STAND_IN_PORT": str(self._listener.getsockname()[1]), "KFS_PROGRAMS": str(self._programs)}
        variables |= {"PATH": str(self._programs), "TMPDIR": str(self / "/tmp"), "LC_ALL": "C"}

        def start() -> subprocess.Popen[Any]:
            return subprocess.Popen(words, env=variables, umask=0o022, start_new_session=True, **options)

        return confinement.call_confined(self._directory, start)

    def _run_process(self, words: list[str], stdin: str = "") -> Reply:
        """Serves the stand-ins until the process ends."""
        with (
            tempfile.TemporaryFile(dir=self._directory) as given,
            tempfile.TemporaryFile(dir=self._directory) as stdout,
            tempfile.TemporaryFile(dir=self._directory) as stderr,
        ):
            os.pwrite(given.fileno(), stdin.encode(), 0)
            process = self._start(words, cwd=self.root, stdin=given, stdout=stdout, stderr=stderr)
            self._running.append(process)
            end = os.pidfd_open(process.pid)
            try:
                waiting = select.poll()
                waiting.register(end, select.POLLIN)
                waiting.register(self._listener, select.POLLIN)
                while end not in dict(waiting.poll()):
                    self._serve(stdin)
            finally:
                os.close(end)
                _end(self._running.pop())
            texts = [os.pread(file.fileno(), file.tell(), 0).decode(errors="replace") for file in (stdout, stderr)]
        return Reply(process.returncode, *texts)

    def _serve(self, stdin: str) -> None:
        """Answers one call of `stand_in.sh`. Its process may have been killed meanwhile."""
        with closing(self._listener.accept()[0]) as client, suppress(ConnectionError):
            fields = [b""]
            while len(fields) < 2 or len(fields) < int(fields[0]) + 4:
                if not (data := client.recv(65536)):
                    return
                fields[-1:] = (fields[-1] + data).split(b"\0")
            directory, program, *arguments = map(os.fsdecode, fields[1:-1])
            answer = self._answer(directory, program, arguments, stdin)
            commands = answer if isinstance(answer, str) else _format_reply(answer)
            client.sendall(b"%d\n%b" % (len(commands.encode()), commands.encode()))

    def _answer(self, directory: str, program: str, arguments: list[str], stdin: str) -> Reply | str:
        """Returns the result of a program, or the shell command that runs the real one."""
        if program == "python" and "-m" in arguments:
            return f'exec {shlex.quote(sys.executable)} -S "$@"'
        if program == "python":
            return self._call_tool(arguments[-1], stdin)
        step = " ".join((program, *arguments))
        paths = [os.path.join(directory, path) for path in _list_paths(arguments)]
        for path in paths if program in CHANGING else ():
            self.require_inside(path, step)
        try:
            self.begin_step(step)
        except Broken as error:
            return Reply(2, stderr=f"{program}: {error}\n")
        if failure := self.system.find_failure(step):
            return failure
        seen = [argument.replace(str(self.root), "") for argument in arguments]
        match program, arguments:
            case "rm", _ if "--one-file-system" in arguments and any(map(self.system.has_device_below, seen)):
                return Reply(1, stderr="rm: skipping a directory, since it's on a different device\n")
            case _ if program in CHANGING:
                return f'exec {shlex.quote(_find_program(program))} "$@"'
            case "sync", _:
                return self._sync(paths, is_file_system=not {"-f", "--file-system"}.isdisjoint(arguments))
            case "systemd-run", _:
                return self._start_service(arguments)
            case "systemctl", ["stop", unit] if unit in self._services:
                _end(self._services.pop(unit))
                return Reply()
        return self.system.run(program, seen)

    def _call_tool(self, command: str, stdin: str) -> Reply:
        """Only `releases` deletes files. gRPC starts threads that later tests use, so the kernel must not confine it."""
        call = partial(call_tool, self, self.address, command, stdin, self._run_for_tool)
        return confinement.call_confined(self._directory, call) if command.startswith("releases.") else call()

    def _run_for_tool(self, words: list[str], stdin: str) -> Reply:
        """Needs no process for a stand-in. The changes of the test's own code are no steps."""
        with self._one_program, self.ignoring_python():
            if words[0] in (*system.PROGRAMS, "sync"):
                answer = self._answer(str(self.root), words[0], words[1:], "")
                assert isinstance(answer, Reply)
                return answer
            if words[0] == "sh":
                words = [*words[:2], self._move_paths(words[2])]
            return self._run_process(words, stdin)

    def _sync(self, paths: list[str], *, is_file_system: bool) -> Reply:
        if missing := [path for path in paths if not os.path.exists(path)]:
            return Reply(1, stderr=f"sync: error opening '{missing[0]}': No such file or directory\n")
        if is_file_system or not paths:
            self.sync_all()
        for path in paths:
            self.sync(path)
        return Reply()

    def _start_service(self, arguments: list[str]) -> Reply:
        """The service's stand-ins wait while no command runs."""
        options = dict(argument.split("=", 1) for argument in arguments if re.match(r"--\S+=", argument))
        words = [argument for argument in arguments if not argument.startswith("--")]
        if options["--unit"] in self._services:
            return Reply(1, stderr=f"Unit {options['--unit']}.service already exists.\n")
        silent = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
        self._services[options["--unit"]] = self._start(words, cwd=options["--working-directory"], **silent)
        return Reply()


def _list_paths(arguments: list[str]) -> list[str]:
    """Returns each argument that can be a path, also the values of options."""
    values = (argument.partition("=")[2] if argument.startswith("-") else argument for argument in arguments)
    return [value for value in values if value and not value.isdigit()]


def _format_reply(reply: Reply) -> str:
    return f"printf %s {shlex.quote(reply.stdout)}; printf %s {shlex.quote(reply.stderr)} >&2; exit {reply.code}"


def _end(process: subprocess.Popen[bytes]) -> None:
    """Kills the process with its children. Its ID is reserved until `wait` returns."""
    if process.returncode is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@cache
def _find_program(name: str) -> str:
    path = shutil.which(name)
    if path is None:
        skip_or_fail(f"the program {name!r}")
    return str(path)


@contextmanager
def create_machine(directory: Path, address: str = "127.0.0.1") -> Iterator[FolderMachine]:
    """Provides a machine in a new directory. Skips the test if the kernel cannot confine it."""
    if confinement.read_version() < confinement.VERSION_MIN:
        skip_or_fail("Landlock of Linux 5.19 or later, which keeps the scripts in their folder")
    programs = directory / "programs"
    programs.mkdir(parents=True)
    for name in READING:
        (programs / name).symlink_to(_find_program(name))
    for name in (*CHANGING, *system.PROGRAMS, "sync", "systemd-run"):
        (programs / name).symlink_to(STAND_IN)
    with closing(FolderMachine(directory, programs, address)) as machine:
        yield machine
