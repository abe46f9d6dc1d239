"""Runs the real `deploy.cluster` and `k8sfromscratch.tasks`, with their roles and operations, on fake machines.

    prepare: the function runs once for each machine. The roles declare their operations, and procedures run their checks.
    execute: the operations run in the order of their lines, each for all machines that have declared it

This replaces only pyinfra, which would need ten times as long. A machine whose role fails takes no further part. A
procedure that fails ends the run. `tests.support.deploys` runs the same code with pyinfra.
"""

import sys
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from types import FrameType, SimpleNamespace
from typing import Any, cast

import gevent
import gevent.lock
import pytest
from pyinfra.api import FileUploadCommand, FunctionCommand
from pyinfra.context import ctx_host, ctx_inventory, ctx_state

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.check.decisions.machines import judge_machines
from k8sfromscratch.provisioning.check.diagnosis import fail_with
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, run_on_all
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.model.decisions.observations import Observed
from k8sfromscratch.provisioning.operations import decorators, session
from k8sfromscratch.provisioning.operations.read_ahead import PassedChecks, ReadAhead
from k8sfromscratch.provisioning.runner.callbacks import OWN_REMEDY
from tests.support.fake_machines import commands
from tests.support.fake_machines.network import Network
from tests.support.fake_machines.world import ParallelClock

Place = tuple[int, ...]
"""The lines that have led to an operation, from the outermost one. It serves as pyinfra's hash of the operation."""

PARALLEL_HOSTS = 40
"""pyinfra works on 20 hosts at a time for each processor of the control host."""

gevent.config.track_greenlet_tree = False  # each greenlet would copy the stack of its creator


@dataclass(frozen=True)
class _Operation:
    name: str
    role: str
    """The name of the role's function, or "" for a procedure."""
    list_commands: Callable[[], decorators.Commands]


class _Host:
    """The parts of pyinfra's `Host` that our code uses."""

    def __init__(self, machine: Machine, network: Network) -> None:
        self.machine = machine
        self.data: dict[str, object] = {}
        self.op_hash_order: list[Place] = []
        self.current_op_hash: Place = ()
        self._network = network
        self._fake = network.world.find_host(machine.address)

    def deploy(self, **_: object) -> AbstractContextManager[None]:
        return nullcontext()

    def get_fact(self, fact: type, **arguments: Any) -> Any:
        """Only a failure counts as a call, because nothing else can happen between the facts of an operation."""
        if self._fake is None or not self._fake.responds:
            with self._network.call(self.machine.name, self._fake, "get_fact", changes=False):
                raise AssertionError("the network has reached a machine that is down")
        if self._network.delay_s:
            self._network.clock.sleep(self._network.delay_s)
        self._network.commands[self.machine.name] += 1
        answer = self._fake.get_fact(fact, **arguments)
        checks = arguments.get("facts", {}).get(PassedChecks)
        if checks and f"{self.machine.name} test_health" not in self._network.failing:
            answer[PassedChecks] = [*filter(cast(Any, self.machine.remote)._passes, checks)]
        return answer

    def execute(self, role: str, command: object) -> None:
        if isinstance(command, FunctionCommand):
            command.function(None, self)
            return
        with self._network.call(self.machine.name, self._fake, f"role {role}", (command,), changes=True):
            assert self._fake is not None
            if isinstance(command, FileUploadCommand):
                commands.upload(self._fake, str(command.src), command.dest)
            else:
                commands.execute(self._fake, command)


class _Session(session.Session):
    """Has its machines from the site instead of an inventory, and lets errors reach the test."""

    def __init__(self, state: Any, deployment: Deployment, hosts: list[_Host]) -> None:
        super().__init__(state)
        self.deployment = deployment
        self.read_ahead = ReadAhead(deployment)
        self.machines = {cast(Any, host): host.machine for host in hosts}

    def get_machine(self) -> Machine:
        return self.machines[ctx_host.get()]

    def ending_on_errors(self) -> Any:
        return nullcontext()


class Executor:
    def __init__(self, deployment: Deployment, network: Network) -> None:
        self._deployment = deployment
        self._hosts = [_Host(machine, network) for machine in deployment.active]
        self._operations: dict[_Host, dict[Place, _Operation]] = defaultdict(dict)
        self._state = SimpleNamespace(
            inventory=[],
            limit_hosts=None,
            config=SimpleNamespace(DIFF=False, FAIL_PERCENT=None),
            check_for_changes=deployment.is_dry,
            ops=self._operations,
        )
        self.done: list[str] = []
        """The names of the roles and the titles of the procedures, in the order in which the run has reached them."""

    def run(self, task: Callable[[], None]) -> None:
        """Raises ProvisioningError."""
        deployment = self._deployment
        if not deployment.active:  # pyinfra runs no deploy, and `kfs cluster` prints this
            down = [
                Observed(machine.name, "", machine.is_master, None, is_reached=False) for machine in deployment.machines
            ]
            fail_with(OWN_REMEDY, judge_machines(down) if task is tasks.check else [])
        with self._replacing_pyinfra():
            self._run_on_hosts(lambda host: task())
            if not deployment.is_dry:
                self._execute_all()

    def _run_on_hosts(self, work: Callable[[_Host], None]) -> None:
        slots = gevent.lock.Semaphore(PARALLEL_HOSTS)

        def run(host: _Host) -> None:
            with slots:
                ctx_host.set(host)
                work(host)

        if isinstance(self._deployment.clock, ParallelClock):
            run_on_all(run, self._hosts)
        else:
            for host in self._hosts:
                run(host)

    @contextmanager
    def _replacing_pyinfra(self) -> Iterator[None]:
        with pytest.MonkeyPatch.context() as patches, ExitStack() as stack:
            patches.setattr(decorators, "_operation", self._declare)
            patches.setattr(sys.modules["pyinfra.api.deploy"], "pop_global_arguments", lambda *_: ({}, []))
            patches.setattr(session, "inspect", SimpleNamespace(stack=lambda _: []))
            self._state.callback_handlers = [_Session(self._state, self._deployment, self._hosts)]
            for context, value in ((ctx_state, self._state), (ctx_inventory, []), (ctx_host, None)):
                stack.callback(context.set, context.get())
                context.set(value)
            yield

    def _declare(self, commands: Callable[[], decorators.Commands], name: str, **_: object) -> None:
        host: _Host = ctx_host.get()
        place, role = _locate(sys._getframe(1))
        assert [place] > host.op_hash_order[-1:], f"the lines do not show the place of the operation {name!r}"
        host.op_hash_order.append(place)
        self._operations[host][place] = _Operation(name, role, commands)
        if self._state.check_for_changes:
            next(commands(), None)  # pyinfra stops at the first command

    def _execute_all(self) -> None:
        deployment = self._deployment
        deployment.is_executing = True
        failures: list[ProvisioningError] = []

        def take_part(host: _Host, place: Place) -> None:
            remote = host.machine.remote
            has_failed = remote.presence is Presence.FAILED or not (host.machine.is_active or host.machine.loss)
            if place not in self._operations[host] or has_failed:
                return
            try:
                self._execute(host, place)
            except ProvisioningError as error:
                if self._state.config.FAIL_PERCENT == 0:
                    raise
                failures.append(error)
                vars(remote)["_presence"] = Presence.FAILED

        for place in sorted({place for host in self._hosts for place in self._operations[host]}):
            self._run_on_hosts(partial(take_part, place=place))
        if failures:
            raise failures[0] if len(failures) == 1 else StepFailed("\n".join(map(str, failures)))
        waiting = [machine.name for machine in deployment.active if machine.pending.has_work]
        assert not waiting, f"services on {waiting} have not restarted with their changes"

    def _execute(self, host: _Host, place: Place) -> None:
        operation = self._operations[host][place]
        if self.done[-1:] != [step := operation.role or operation.name]:
            self.done.append(step)
        host.current_op_hash = place
        for command in operation.list_commands():
            self._deployment.note_change(host.machine)
            host.execute(operation.role, command)


def _locate(frame: FrameType | None) -> tuple[Place, str]:
    """Returns the place of the operation that the frame declares, and the name of its role."""
    lines = []
    role = ""
    while frame is not None and frame.f_globals["__name__"] != __name__:
        lines.append(frame.f_lineno)
        if ".roles." in frame.f_globals["__name__"]:
            role = frame.f_code.co_name
        frame = frame.f_back
    return tuple(reversed(lines)), role
