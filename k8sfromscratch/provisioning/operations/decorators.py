"""Places roles, procedures and their operations in a deploy of pyinfra.

    @role("Node")
    def node(machine: Machine) -> None:
        files("Certificates", wanted=[...])        # a `machine_operation`

    node()                                         # in deploy.py
    procedure(roll_out)

Roles and procedures run the user's `hooks` before and after themselves. In a dry run, they skip a machine that does not
run yet or has failed the preflight.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import wraps
from typing import Any, Concatenate, ParamSpec

from pyinfra import local
from pyinfra.api import FunctionCommand, StringCommand, deploy, operation
from pyinfra.api.command import PyinfraCommand
from pyinfra.connectors.util import CommandOutput, OutputLine
from pyinfra.context import ctx_host, state

from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.history.history import record_failure
from k8sfromscratch.provisioning.notices import FAILED_ELSEWHERE
from k8sfromscratch.provisioning.operations.read_ahead import HostFailed, Reads
from k8sfromscratch.provisioning.operations.session import get_machine, get_session

P = ParamSpec("P")
Commands = Iterator[PyinfraCommand | str]


def role(title: str) -> Callable[[Callable[[Machine], None]], Callable[..., None]]:
    """Turns a function into a deploy that works with every inventory that has the groups `masters` and `workers`.

    The deploy accepts the function's keyword arguments, and pyinfra's global ones, such as `_env`.
    """

    def decorate(function: Callable[[Machine], None]) -> Callable[..., None]:
        deployed: Any = deploy(title)(function)

        @wraps(deployed)
        def run(**arguments: Any) -> None:
            _enter(function.__name__, lambda machine: deployed(machine, **_get_elevation() | arguments))

        return run

    return decorate


def procedure(step: Procedure) -> None:
    """Runs the procedure's check now, and the procedure itself once for all hosts that reach this place of the deploy."""

    def declare(machine: Machine) -> None:
        step.check(machine)
        if step.run is not None:
            _declare(step.title, lambda: _take_part(step, machine), _get_elevation())

    if step.run is None or ctx_host.get() not in get_session().rehearsing:
        _enter(step.hook, declare)


def rehearsed(function: Callable[P, None]) -> Callable[P, None]:
    """Lets the plan of a deploy read the facts of all its roles in one round trip (`read_ahead`).

    For a plan, pyinfra evaluates each operation at once, when the later ones are still unknown. The deploy therefore runs
    twice. The first run has the preflight and the roles, but no hooks, and its operations only declare their facts.
    """

    @wraps(function)
    def run(*arguments: P.args, **keywords: P.kwargs) -> None:
        rehearsing = get_session().rehearsing
        if state.check_for_changes:
            rehearsing.add(ctx_host.get())
            try:
                function(*arguments, **keywords)
            finally:
                rehearsing.remove(ctx_host.get())
        function(*arguments, **keywords)

    return run


def machine_operation(
    reads: Callable[..., Reads] | None = None,
) -> Callable[[Callable[Concatenate[Machine, P], Commands]], Callable[Concatenate[str, P], None]]:
    """Turns a generator of commands into an operation, whose first argument is its name in place of the machine.

    It must announce its changes before its first command, because pyinfra stops there in a dry run. It can raise ProvisioningError.
    `reads` gets the other arguments, and returns the facts that it will read (`read_ahead`).
    """

    def decorate(function: Callable[Concatenate[Machine, P], Commands]) -> Callable[Concatenate[str, P], None]:
        @wraps(function)
        def declare(name: str, /, *arguments: P.args, **keywords: P.kwargs) -> None:
            machine = get_machine()
            get_session().read_ahead.declare(machine, reads(*arguments, **keywords) if reads else {})
            _declare(name, lambda: function(machine, *arguments, **keywords), {})

        return declare

    return decorate


@contextmanager
def checks_only() -> Iterator[None]:
    """Lets the roles in the block run their checks, as they would after a restore, and add no operation.

    They skip the guards of the data, keys and code that the restore replaces, and use temporary keys.
    """
    session = get_session()
    host = ctx_host.get()
    session.deployment.is_before_restore = True
    state.check_for_changes = False  # the operations of hooks must not read a cluster that may be broken
    session.checking_only.add(host)
    first = len(host.op_hash_order)
    try:
        yield
    finally:
        session.checking_only.remove(host)
        # The hooks have added their operations. `local.include` passes no `_if` to them.
        for op_hash in host.op_hash_order[first:]:
            state.ops[host].pop(op_hash, None)
        del host.op_hash_order[first:]


def _get_elevation() -> dict[str, Any]:
    """A user's own deploy around ours may have begun before the host's data were complete."""
    return {"_sudo": True} if ctx_host.get().data.get("_sudo") else {}


def _enter(name: str, work: Callable[[Machine], object]) -> None:
    session = get_session()
    machine = get_machine()
    is_checks_only = ctx_host.get() in session.checking_only
    if machine.is_absent or (machine.is_unreachable and session.deployment.active):
        return
    if machine.problems and (is_checks_only or not session.deployment.is_before_restore):
        return
    hooks = () if ctx_host.get() in session.rehearsing else machine.settings.hooks
    for hook in hooks:
        if hook.before == name:
            local.include(hook.deploy)
    with session.ending_on_errors():
        work(machine)
    for hook in hooks:
        if hook.after == name:
            local.include(hook.deploy)


def _declare(name: str, commands: Callable[[], Commands], arguments: dict[str, Any]) -> None:
    session = get_session()
    host = ctx_host.get()
    if host not in session.checking_only and host not in session.rehearsing:
        _operation(commands=commands, name=name, **arguments)
        session.described.add((host, host.op_hash_order[-1]))
        session.own_operations.add(host.op_hash_order[-1])


@operation()
def _operation(commands: Callable[[], Commands]) -> Any:
    machine = get_machine()
    deployment = machine.deployment
    try:
        for command in commands():
            if deployment.is_executing:
                deployment.note_change(machine)
            yield command
    except HostFailed:
        return
    except (ProvisioningError, OSError) as error:
        if not deployment.is_executing:
            raise
        yield _Failure(f"this host: {error}" if isinstance(error, OSError) else str(error))


class _Failure(StringCommand):
    """Fails an operation with a message. It does not use the machine, which may be down."""

    def execute(self, *_: Any, **__: Any) -> tuple[bool, CommandOutput]:
        return False, CommandOutput([OutputLine("stderr", line) for line in self.bits[0].splitlines()])


@dataclass(frozen=True)
class _Outcome:
    changed: frozenset[Machine]
    leader: Machine
    """The machine whose host has run the procedure."""
    error: Exception | None


def _take_part(step: Procedure, machine: Machine) -> Commands:
    """pyinfra counts an operation as a change if it yields a command."""
    deployment = machine.deployment
    op_hash = ctx_host.get().current_op_hash
    if not deployment.is_executing:
        changed = _announce(step, machine)
        _describe_after_last(step, machine)
        error = None
    else:
        outcome = deployment.remember(op_hash, lambda: _execute(step, deployment, machine, op_hash))
        changed = machine in outcome.changed
        error = outcome.error
        if error and machine is not outcome.leader:
            error = ProvisioningError(machine.loss or FAILED_ELSEWHERE)
    if changed:
        yield FunctionCommand(lambda state, host: None, (), {})
    if error:
        state.config.FAIL_PERCENT = 0  # also ends the hosts that do not have this operation
        raise error
    if machine.loss:
        raise StepFailed(machine.loss)  # pyinfra continues without this host, and ends with 1


def _announce(step: Procedure, machine: Machine) -> bool:
    changes = list(step.plan(machine))
    machine.deployment.report.changes[machine.name] += changes
    return bool(changes)


def _describe_after_last(step: Procedure, machine: Machine) -> None:
    """pyinfra prepares the hosts independently, and has no event before it closes their connections."""
    deployment = machine.deployment
    if step.describe and deployment.is_dry:
        reached = deployment.remember((_describe_after_last, step.title), set[Machine])
        reached.add(machine)
        if all(other in reached or other.problems for other in deployment.active):
            step.describe(deployment)


def _execute(step: Procedure, deployment: Deployment, leader: Machine, op_hash: str) -> _Outcome:
    assert step.run is not None
    machines = [
        machine for host, machine in get_session().machines.items() if machine.is_active and op_hash in state.ops[host]
    ]
    before = {machine: len(deployment.report.changes[machine.name]) for machine in machines}
    error = None
    try:
        if planned := [machine for machine in machines if _announce(step, machine)]:
            deployment.note_change(*(planned if step.is_local else ()))
        if planned or not step.needs_changes:
            step.run(deployment)
    except (ProvisioningError, OSError) as failure:
        error = failure
        record_failure(deployment)
    changed = frozenset(
        machine for machine in machines if len(deployment.report.changes[machine.name]) > before[machine]
    )
    return _Outcome(changed, leader, error)
