"""Decides whether a member of the cluster serves requests.

It stops after a failed disk, after its removal from the cluster, and when it is closed.
"""

import asyncio
from collections.abc import Callable

from k8sfromscratch.components.etcd.engine.group import Group, MemberRemoved
from k8sfromscratch.storage.interface import Unavailable

LEAVING_ELECTIONS = 3
"""The number of election timeouts after which a removed leader stops, even if it still leads."""


class Lifecycle:
    """The state of one member.

    invariant: `failure` never changes after it is set
    """

    def __init__(self, group: Group, on_end: Callable[[Exception], None]) -> None:
        """`on_end` is called with the reason when the member fails."""
        self._group, self._on_end = group, on_end
        self.failure: Exception | None = None
        """The reason why this member no longer serves. Acknowledged writes are in the log."""
        self.is_closed = False
        self._leaving_ticks: int | None = None
        """Ticks since this member was removed. It continues for a moment to inform the other members."""
        self._has_work = asyncio.Event()

    @property
    def is_serving(self) -> bool:
        return self.failure is None and not self.is_closed and self._leaving_ticks is None

    def refusal(self) -> Exception:
        """Returns the error for requests to a member that does not serve."""
        if self.failure is not None:
            return self.failure
        return MemberRemoved() if self._leaving_ticks is not None else Unavailable("the store was closed")

    def check_serving(self) -> None:
        """Raises the error of `refusal` if this member no longer serves."""
        if not self.is_serving:
            raise self.refusal()

    def fail(self, error: Exception) -> None:
        """Stops the member. Only the first failure counts."""
        if self.failure is None:
            self.failure = error
            self._on_end(error)
            self.end_pauses()

    def close(self) -> bool:
        """Marks the member as closed. Returns false if it had failed before."""
        is_sound = self.failure is None
        self.failure = self.failure or Unavailable("the store was closed")
        self.end_pauses()
        return is_sound

    async def pause(self, period_s: float, *, is_idle: bool) -> None:
        """Waits for one period of a timer. That of an idle member begins only with `end_pauses`."""
        if is_idle and self.is_serving:
            self._has_work.clear()
            await self._has_work.wait()
        await asyncio.sleep(period_s)

    def end_pauses(self) -> None:
        self._has_work.set()

    # Removal from the cluster

    def leave(self) -> None:
        """Records the removal of this member. From now on, it rejects requests. Later, `tick` stops it."""
        if self._leaving_ticks is None:
            self._leaving_ticks = 0

    def tick(self, *, is_leader: bool) -> None:
        """Stops a removed member. If it leads, it continues until the other members can elect a new leader."""
        if self._leaving_ticks is None:
            return
        self._leaving_ticks += 1
        left_s = self._leaving_ticks * self._group.heartbeat_s
        if not is_leader or left_s > LEAVING_ELECTIONS * self._group.election_s:
            self.fail(MemberRemoved())
