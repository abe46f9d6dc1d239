"""Runs shell scripts and commands of the machine tool on one machine, over any connection.

The scripts are in `templates/scripts/`, and get the paths of `machine_tool.layout` as variables. The tool is uploaded
when a command finds it missing. It lives in /run, so that reading a machine leaves nothing on its disk.
"""

import base64
import json
import shlex
import zlib
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import asdict, dataclass, is_dataclass
from enum import Enum, auto
from functools import cache, wraps
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, cast

from pydantic import TypeAdapter

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.packing import pack_tool
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed, StepFailed, Unreachable
from k8sfromscratch.provisioning.paths import PACKAGE
from k8sfromscratch.provisioning.shell import attempt

TOOL_DIRECTORY = "/run/k8sfromscratch-tool"
SSH_FAILED = 255
_NO_TOOL = "the machine tool is missing"
_PATHS = {name: value for name, value in vars(layout).items() if name.isupper() and str(value).startswith("/")}
_PARSING_ERRORS = (ValueError, LookupError, TypeError, AttributeError, EOFError, OverflowError, zlib.error)

P = ParamSpec("P")
T = TypeVar("T")
Caller = TypeVar("Caller", bound="HasShell")


class Presence(Enum):
    """How a machine takes part in a run."""

    ACTIVE = auto()
    FAILED = auto()
    """One of its operations has failed, so pyinfra continues without it."""
    EXCLUDED = auto()
    """`--limit` or the inventory leaves it out. Procedures can still connect to it."""
    UNREACHABLE = auto()
    TO_CREATE = auto()
    """This is a dry run, and a real one would first create the lab's machine."""
    TO_START = auto()


@dataclass(frozen=True)
class Result:
    succeeded: bool
    stdout: str
    stderr: str


class Connection(Protocol):
    @property
    def presence(self) -> Presence: ...

    @property
    def local_process(self) -> int | None:
        """The ID of this process, if the machine is the control host itself."""

    def run(self, command: str, stdin: str, timeout_s: float) -> Result:
        """Runs a shell command as root. Raises Unreachable, also if the command exceeds its time."""

    def reopen(self) -> None:
        """Connects again, after a reboot. Raises Unreachable."""

    def forward_port(self, port: int) -> AbstractContextManager[int | None]:
        """Yields a port of this host's loopback address that leads to the machine's, or None if that is impossible."""


@dataclass(frozen=True)
class SshCommand:
    """The `Connection` without pyinfra. `build_argv` returns the command line that runs a shell command as root."""

    name: str
    build_argv: Callable[[str], Sequence[str]]
    presence = Presence.ACTIVE
    local_process = None

    def run(self, command: str, stdin: str, timeout_s: float) -> Result:
        try:
            done = attempt(self.build_argv(command), stdin=stdin, timeout_s=timeout_s)
        except CommandFailed:
            raise Unreachable(self.name, f"the machine does not respond within {timeout_s:g} s") from None
        if done.returncode == SSH_FAILED:
            raise Unreachable(self.name, done.stderr.strip())
        return Result(done.returncode == 0, done.stdout.removesuffix("\n"), done.stderr.removesuffix("\n"))

    def reopen(self) -> None:
        """Each command has its own connection."""

    def forward_port(self, port: int) -> AbstractContextManager[int | None]:
        return nullcontext()


@cache
def _read_script(name: str) -> str:
    return (PACKAGE / "templates" / "scripts" / f"{name}.sh").read_text()


def build_script(*names: str, **variables: str) -> str:
    """Returns the text of the scripts after the assignments of their variables and of PATH."""
    assignments = "".join(f"{name}={shlex.quote(value)}\n" for name, value in (_PATHS | variables).items())
    return f"{layout.SET_PATH}\n{assignments}" + "".join(map(_read_script, names))


class Shell:
    """All methods raise StepFailed. `timeout_factor` multiplies their time limits. Secrets belong in `stdin`."""

    def __init__(self, name: str, connection: Connection, timeout_factor: float, person: str = "") -> None:
        """The tool's requests to the API have the name `person` in the audit log."""
        self.name = name
        self._person = person
        self.connection = connection
        self.timeout_factor = timeout_factor
        self.unreachable_reason = ""
        """Why the run has given the machine up. Later commands then fail at once."""

    def attempt(self, command: str, *, stdin: str = "", timeout_s: float = 300) -> Result:
        """Runs a command that may fail. Raises only Unreachable."""
        if self.unreachable_reason:
            raise Unreachable(self.name, self.unreachable_reason)
        return self.connection.run(command, stdin, timeout_s * self.timeout_factor)

    def succeeds(self, command: str) -> bool:
        try:
            return self.attempt(command).succeeded
        except Unreachable:
            return False

    def run(self, command: str, *, stdin: str = "", timeout_s: float = 300) -> str:
        """Returns the standard output."""
        return self.check(self.attempt(command, stdin=stdin, timeout_s=timeout_s))

    def run_step(self, function: str, *words: str, stdin: str = "", timeout_s: float = 300) -> str:
        """Runs a function of `steps.sh`."""
        return self.run(build_script("steps") + shlex.join((function, *words)), stdin=stdin, timeout_s=timeout_s)

    def call(self, command: str, limit_s: float = 300, /, **arguments: Any) -> Any:
        """Returns the result of a function of the machine tool, such as `nodes.drain`."""
        answer = self.run_with_tool(_build_call(command), arguments, limit_s).rpartition("\n")[2]
        try:
            return json.loads(answer)
        except ValueError as error:
            raise self.reject_answer(command, error) from error

    def reject_answer(self, call: str, error: Exception) -> StepFailed:
        cause = ascii(error)[:200]
        return StepFailed(
            f"{self.name}: its answer to {call} is invalid ({cause}): reinstall the machine, or remove it from the file",
            code=Code.INVALID_ANSWER,
        )

    def run_with_tool(self, script: str, arguments: dict[str, Any], timeout_s: float = 300) -> str:
        """Runs a script that contains a call of the tool, with the arguments on its standard input."""
        name, content = pack_tool()
        path = f"{TOOL_DIRECTORY}/{name}"
        stdin = json.dumps(arguments)
        person = f"{layout.PERSON_VARIABLE}={shlex.quote(self._person)}"
        script = f"{layout.SET_PATH}\nexport KFS_TOOL_TIMEOUT_FACTOR={self.timeout_factor} {person}\n{script}"
        guard = f'[ -d {path} ] || [ ! -x {layout.PYTHON} ] || {{ cat >/dev/null; echo "{_NO_TOOL}" >&2; exit 1; }}\n'
        result = self.attempt(guard + script, stdin=stdin, timeout_s=timeout_s)
        if not result.succeeded and result.stderr.endswith(_NO_TOOL):
            self.run_step("unpack_tool", path, stdin=base64.b64encode(content).decode())
            result = self.attempt(script, stdin=stdin, timeout_s=timeout_s)
        return self.check(result)

    def check(self, result: Result) -> str:
        if not result.succeeded:
            raise StepFailed(f"{self.name}: " + "\n".join(filter(None, (result.stdout.strip(), result.stderr))))
        return result.stdout


class HasShell(Protocol):
    _shell: Shell


def convert(kind: type[T], answer: object) -> T:
    """Builds a dataclass from JSON, and ignores further keys. Raises ValueError if a field has another type."""
    return cast(T, _build_adapter(cast(type, kind)).validate_python(answer))


def check_types(answer: T) -> T:
    """Raises ValueError if a field of a dataclass has another type than its declaration."""
    if is_dataclass(answer) and not isinstance(answer, type):
        convert(type(answer), asdict(answer))
    return answer


@cache
def _build_adapter(kind: type) -> TypeAdapter[Any]:
    return TypeAdapter(kind)


def checking_answer(method: Callable[Concatenate[Caller, P], T]) -> Callable[Concatenate[Caller, P], T]:
    """Lets a call of `Remote` raise StepFailed if it cannot parse the machine's answer, or if a field has a wrong type."""

    @wraps(method)
    def call(self: Caller, /, *arguments: P.args, **keywords: P.kwargs) -> T:
        try:
            return check_types(method(self, *arguments, **keywords))
        except _PARSING_ERRORS as error:
            raise self._shell.reject_answer(method.__name__, error) from error

    return call


def _build_call(command: str) -> str:
    """Returns the shell command that runs a function of the machine tool."""
    return f"{layout.PYTHON} -I {TOOL_DIRECTORY}/{pack_tool()[0]} {command}"


def build_inline_call(command: str, timeout_factor: float, arguments: dict[str, Any]) -> str:
    """Returns a shell command that needs no input. The tool must be on the machine, and no argument may be a secret."""
    call = f"KFS_TOOL_TIMEOUT_FACTOR={timeout_factor} {_build_call(command)}"
    return f"{layout.SET_PATH}; printf %s {shlex.quote(json.dumps(arguments))} | {call}"


def build_optional_call(command: str) -> str:
    """Returns a shell command that runs a function of the machine tool, or prints `{}` on a machine without our Python."""
    return f'if [ -x {layout.PYTHON} ]; then {_build_call(command)}; else cat >/dev/null; echo "{{}}"; fi'
