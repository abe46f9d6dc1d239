"""Interrupts a command at each of its calls, and lets the test continue from each state that this leaves.

The command gets the options of `Site.run`. Both functions put the site into each distinct state, and yield its cause.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress

from k8sfromscratch.provisioning.errors import ProvisioningError
from tests.support.fake_machines.site import Saved, Site

Command = Callable[..., None]
Interrupt = Callable[[Site, Command], Iterator[str]]


def kill(site: Site, command: Command) -> Iterator[str]:
    """Kills the command after each change by a procedure. One run finds all these states."""
    yield from _visit(site, _list_killed(site, command, with_roles=False))


def interrupt(site: Site, command: Command) -> Iterator[str]:
    """Kills the command after each change, and lets each call N = 1, 2, … fail. It then continues, and may roll back."""
    start = site.save()
    states = _list_killed(site, command, with_roles=True)
    for number in range(1, len(site.network.calls) + 1):
        site.load(start)
        with suppress(ProvisioningError):
            command(fails_at=number)
        states.setdefault(site.save(), f"failed at call {number}, {site.network.calls[number - 1]}")
    yield from _visit(site, states)


def _list_killed(site: Site, command: Command, *, with_roles: bool) -> dict[Saved, str]:
    states: dict[Saved, str] = {}

    def record() -> None:
        calls = site.network.calls
        if with_roles or not calls[-1].method.startswith("role "):
            states.setdefault(site.save(), f"killed after call {len(calls)}, {calls[-1]}")

    command(after={"*": record})
    assert states, "the command changes nothing"
    return states


def _visit(site: Site, states: dict[Saved, str]) -> Iterator[str]:
    for state, cause in states.items():
        site.load(state)
        yield cause
