"""Steps that involve several machines in a fixed order, which pyinfra's operations for single hosts cannot express.

`once` runs a function on the control host at its place in the deployment. The function runs commands with `run_on`.
"""

import shlex
import threading
from collections.abc import Callable, Generator
from dataclasses import dataclass, field
from typing import Any

from paramiko import SSHException
from pyinfra.api import FunctionCommand, Host, StringCommand, operation
from pyinfra.context import ctx_host, host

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
    problem: str = ""


_runs: dict[str | None, _Run] = {}
"""By pyinfra's hash of the operation, which is the same on all hosts."""


@operation()
def once(function: Callable[[], object], is_needed: Callable[[], bool] = lambda: True) -> Generator[Any, None, None]:
    """Calls `function` once for all hosts that have this operation. If it raises StepFailed, all of them fail.

    `is_needed` returns whether the function would change the current host, and must change nothing. The function runs
    if this is true for any host.
    """
    run = _runs.setdefault(host.current_op_hash, _Run())

    def call(state: Any, host: Any) -> None:
        with run.lock:
            if not run.has_begun:
                run.has_begun, run.problem = True, "the step ended with an unexpected error"
                try:
                    function()
                    run.problem = ""
                except StepFailed as error:
                    run.problem = str(error)

    if is_needed():
        yield FunctionCommand(call, (), {})
    with run.lock:
        problem = run.problem
    if problem:
        yield f"printf '%s\\n' {shlex.quote(problem)} >&2; exit 1"
