"""The way from the control host to the fake machines during one run. It records the calls, and injects the faults."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from k8sfromscratch.provisioning.connections.remote import DISK_S, RESPONSE_S, SURVEY_S
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from tests.support.fake_machines import invariants
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.world import VirtualClock, World

HANG_S = 300
"""The usual time limit of a command."""
LIMITS_S = {"lock": RESPONSE_S, "require_response": RESPONSE_S, "require_writable": DISK_S, "survey": SURVEY_S}


class Call(NamedTuple):
    machine: str
    method: str
    """A method of `Remote`, or `role NAME`."""
    arguments: tuple[object, ...]
    changes: bool

    def __str__(self) -> str:
        return f"{self.machine} {self.method}"


@dataclass
class Network:
    world: World
    clock: VirtualClock
    pki_directory: Path
    fails_at: int = 0
    """The number of the call that fails, from 1. It has no effect on its machine."""
    failing: tuple[str, ...] = ()
    """Calls that always fail, such as `worker-1 switch`."""
    after: Mapping[str, Callable[[], object]] = field(default_factory=dict)
    """What happens after a call, such as `worker-1 switch`. The key `*` stands for each call that changes something."""
    delay_s: float = 0
    """The time of each call. It needs a `ParallelClock`."""
    is_checked: bool = True
    """The invariants compare all machines after each call, which takes too long in a large fleet."""
    calls: list[Call] = field(default_factory=list)
    commands: Counter[str] = field(default_factory=Counter)
    """The number of calls and facts on each machine."""
    given_up: set[str] = field(default_factory=set)
    violations: list[str] = field(default_factory=list)

    @contextmanager
    def call(
        self, name: str, host: Host | None, method: str, arguments: tuple[object, ...] = (), *, changes: bool
    ) -> Iterator[None]:
        """Surrounds the work of one call. Raises StepFailed instead if the machine is dead or the call must fail."""
        self.calls.append(call := Call(name, method, arguments, changes))
        self.commands[name] += 1
        if host is None or not host.is_on:
            raise Unreachable(name, "it could not be reached")
        if self.delay_s:
            self.clock.sleep(self.delay_s)
        if host.hangs or (host.has_hung_disk and (changes or method == "require_writable")):
            limit_s = 0 if name in self.given_up else LIMITS_S.get(method, HANG_S)
            self.clock.sleep(limit_s)
            self.given_up |= {name} if limit_s == RESPONSE_S else set()
            raise Unreachable(name, "the machine does not respond")
        if len(self.calls) == self.fails_at or str(call) in self.failing:
            raise StepFailed(f"{name}: {method} has failed")
        if not host.is_root:
            raise StepFailed(f"{name}: sudo: a password is required")
        before = invariants.observe(self.world, host) if changes and self.is_checked else None
        applications = self.world.applications
        spread = applications.observe(self.world) if before else set()
        down = self.world.list_down() if spread else None
        try:
            yield
        finally:
            if before:
                found = invariants.check(self.world, host, method, before, self.pki_directory)
                self.violations += [f"call {len(self.calls)}, {call}: {problem}" for problem in found]
                self.world.settle()
                applications.write_rows(self.world)
                is_alone = down == self.world.list_down()  # otherwise a fault may have ended a replica
                found = applications.check(self.world, spread if is_alone else ())
                self.violations += [f"call {len(self.calls)}, {call}: {problem}" for problem in found]
        for key in (str(call), "*" if changes else ""):
            if key in self.after:
                self.after[key]()
