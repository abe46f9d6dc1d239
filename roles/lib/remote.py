"""Steps that involve several machines in a fixed order, which pyinfra's operations for single hosts cannot express.

`once` runs a function on the control host at its place in the deployment. The function runs commands with `run_on`.
"""

import shlex
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

import gevent
from paramiko import SSHException
from pyinfra.api import FunctionCommand, Host, StringCommand, operation
from pyinfra.context import ctx_host, host, state

from k8sfromscratch.provisioning.notices import FAILED_ELSEWHERE

ELEVATION = ("_sudo", "_sudo_password", "_use_sudo_login", "_doas", "_su_user", "_temp_dir")
"""pyinfra's arguments that make a command run as root."""


class StepFailed(Exception):
    """Ends the deployment of all hosts. Its text states what is wrong, where, and what to do."""


@dataclass(frozen=True)
class Result:
    succeeded: bool
    stdout: str
    stderr: str


def run_on(machine: Host, command: str, *, stdin: str = "", timeout_s: float = 300, check: bool = True) -> Result:
    """Runs a shell command as root on a connected machine. Secrets belong in `stdin`.

    The machine's `patience` multiplies `timeout_s`. If the command fails, exceeds its time or loses the connection,
    raises StepFailed, or without `check` returns that it has not succeeded.
    """
    machine = ctx_host.get() if machine is host else machine  # pyinfra's `host` only refers to the current one
    arguments: dict[str, Any] = {"_timeout": round(timeout_s * (machine.data.get("patience") or 1))}
    for name in ELEVATION:
        if value := machine.data.get(name, getattr(machine.state.config, name[1:].upper(), None)):
            arguments[name] = value
    if stdin:
        arguments["_stdin"] = stdin
    try:
        with ctx_host.use(machine):
            succeeded, output = machine.run_shell_command(StringCommand(command), **arguments)
        result = Result(succeeded, output.stdout, output.stderr)
    except (OSError, EOFError, SSHException) as error:
        result = Result(False, "", f"the machine does not respond: {type(error).__name__} {error}".strip())
    if check and not result.succeeded:
        raise StepFailed(f"{machine.name}: " + "\n".join(filter(None, (result.stdout, result.stderr))))
    return result


@dataclass
class _Run:
    lock: Any = field(default_factory=threading.Lock)
    has_begun: bool = False
    has_failed: bool = False


_runs: dict[str | None, _Run] = {}
"""By pyinfra's hash of the operation, which is the same on all hosts."""


@operation()
def once(function: Callable[[], object], is_needed: Callable[[], bool] = lambda: True) -> Generator[Any, None, None]:
    """Calls `function` once for all hosts that have this operation. If it raises StepFailed, the run ends.

    `is_needed` returns whether the function would change the current host, and must change nothing. The function runs
    if this is true for any host.
    """
    if is_needed():
        yield FunctionCommand(_mark_changed, (), {})
        yield from run_once(function)


def _mark_changed(state: Any, host: Any) -> None:
    """pyinfra counts an operation as a change if it yields a command, and stops at the first one in a dry run."""


def run_once(function: Callable[[], object]) -> Iterator[str]:
    """The same as `once` inside an operation that is executed, but does not count as a change."""
    run = _runs.setdefault(host.current_op_hash, _Run())
    problem = FAILED_ELSEWHERE
    with run.lock:
        if not run.has_begun:
            run.has_begun = run.has_failed = True
            try:
                function()
                run.has_failed = False
            except StepFailed as error:
                problem = str(error)
    if run.has_failed:
        state.config.FAIL_PERCENT = 0
        yield build_failure(problem)


def build_failure(problem: str) -> str:
    """Returns a command that fails with this message."""
    return f"printf '%s\\n' {shlex.quote(problem)} >&2; exit 1"


def run_on_all(function: Callable[[Host], Any], machines: Iterable[Host]) -> dict[Host, Any]:
    """Calls the function for all machines at once. Raises the first StepFailed, after all calls have ended."""

    def call(machine: Host) -> Any:
        try:
            return function(machine)
        except StepFailed as error:
            return error

    running = {each: gevent.spawn(call, each) for each in machines}
    results = {each: greenlet.get() for each, greenlet in running.items()}
    for result in results.values():
        if isinstance(result, StepFailed):
            raise result
    return results
