"""Interrupts a command at each of its calls, and lets the test continue from each state that this leaves."""

from collections.abc import Callable, Iterator
from contextlib import suppress

from k8sfromscratch.provisioning.errors import ProvisioningError
from tests.support.fake_machines.site import Saved, Site


def interrupt(site: Site, command: Callable[..., None]) -> Iterator[str]:
    """Puts the site into each distinct state after an interruption, and yields its cause.

    The command gets the options of `Site.run`. It is killed after each change, and fails at each call N = 1, 2, …. After a
    failure it continues to run, and may go back.
    """
    start, states = site.save(), dict[Saved, str]()

    def record(cause: str, number: int) -> None:
        states.setdefault(site.save(), f"{cause} call {number}, {site.network.calls[number - 1]}")

    command(after={"*": lambda: record("killed after", len(site.network.calls))})
    assert states, "the command changes nothing"
    for number in range(1, len(site.network.calls) + 1):
        site.load(start)
        with suppress(ProvisioningError):
            command(fails_at=number)
        record("failed at", number)
    for state, cause in states.items():
        site.load(state)
        yield cause
