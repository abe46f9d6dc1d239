"""Simulated nodes without a connection to the apiserver, as after a network fault.

Their pods continue to run, but the nodes renew no leases and report nothing. The controllers treat them as lost.
"""

from collections.abc import Callable

from k8sfromscratch.component_base.clock import Clock

NOTICED_AFTER_S, CHECK_EVERY_S = 60, 5
"""The node lifecycle controller checks nodes every 5 s and marks a silent one after 50 s."""


class DisconnectedNodes:
    """The names of the disconnected nodes. `on_return` is called when a node has its connection again."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._names: set[str] = set()
        self.on_return: Callable[[str], None] = lambda name: None

    def __contains__(self, name: object) -> bool:
        return name in self._names

    def add(self, name: str) -> None:
        self._names.add(name)
        # If the clock is advanced by hours, the controller's routine checks are skipped. These timers limit the steps
        # of the clock, so that the controller notices the silence at the same time as in a real cluster.
        for delay_s in range(CHECK_EVERY_S, NOTICED_AFTER_S + 1, CHECK_EVERY_S):
            self._clock.call_later(delay_s, lambda: None)

    def remove(self, name: str) -> None:
        if name in self._names:
            self._names.remove(name)
            self.on_return(name)
