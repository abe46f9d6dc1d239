"""Leader election on a Lease (coordination.k8s.io), with the protocol of client-go.

Only one of several identical processes works. Each of the others waits until the lease has not been renewed for
`lease_duration_s`. It measures this time with its own clock from the moment it saw the last change, so the clocks need
not agree.

    invariant: a leader starts no write later than `renew_deadline_s` after it last renewed the lease.
               That is less than the lease's duration, so no other process leads yet.

The leader's work gets a client that enforces this invariant (`client.lease_fence`), even if the process was paused
without noticing. After a pause, the elector reads the lease. If this process still holds it, the work continues.
Otherwise the leader stops with LostLease.
"""

import asyncio
import logging
import socket
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from k8sfromscratch.api.errors import AlreadyExists, ApiError, Conflict, NotFound
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import LEASES
from k8sfromscratch.api.shapes import find_mismatch
from k8sfromscratch.api.times import format_micro_time
from k8sfromscratch.client.lease_fence import FencedTransport, LeaseFence
from k8sfromscratch.client.rest import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import Fatal, StartError

if TYPE_CHECKING:
    from k8sfromscratch.component_base.leader_flags import LeaderFlags

log = logging.getLogger(__name__)


RELEASE_S = 2.0
"""Time limit for releasing the lease when the process ends. If the release fails, the next leader must wait until the
lease expires.
"""
JITTER = 0.2
"""Random part of the wait between two attempts, so that candidates do not collide repeatedly."""


class LostLease(Fatal):
    """This process was the leader and has lost the lease. It should end and be restarted, because its work may be
    incomplete.
    """


class LeaderElector:
    def __init__(
        self,
        client: Client,
        env: Env,
        name: str,
        *,
        identity: str,
        namespace: str = "kube-system",
        lease_duration_s: float = 15.0,
        renew_deadline_s: float = 10.0,
        retry_period_s: float = 2.0,
    ) -> None:
        if not lease_duration_s > renew_deadline_s > retry_period_s:
            raise ValueError(
                "a lease's duration must be longer than the renew deadline, and that longer than the retry period"
            )
        self._client, self._env, self._name, self._namespace, self._identity = client, env, name, namespace, identity
        self._lease_duration_s, self._renew_deadline_s, self._retry_period_s = (
            lease_duration_s,
            renew_deadline_s,
            retry_period_s,
        )
        self._observed: Object | None = None
        self._observed_at = 0.0
        self._fence = LeaseFence(env.clock)
        self.leading = False

    @classmethod
    def from_flags(cls, client: Client, env: Env, flags: "LeaderFlags") -> "LeaderElector":
        """Returns the elector of a process. Raises StartError if its times contradict each other."""
        lease_s, renew_s = flags.leader_elect_lease_duration, flags.leader_elect_renew_deadline
        if not lease_s > renew_s > flags.leader_elect_retry_period:
            raise StartError(
                f"leader election: the lease duration ({lease_s:g}s) must be longer than the renew deadline"
                f" ({renew_s:g}s), and that longer than the retry period ({flags.leader_elect_retry_period:g}s)"
            )
        return cls(
            client,
            env,
            flags.leader_elect_resource_name,
            namespace=flags.leader_elect_resource_namespace,
            identity=f"{socket.gethostname()}_{env.uid()}",
            lease_duration_s=flags.leader_elect_lease_duration,
            renew_deadline_s=flags.leader_elect_renew_deadline,
            retry_period_s=flags.leader_elect_retry_period,
        )

    def fenced(self, client: Client) -> Client:
        """Returns a client for the leader's work. It sends writes only while this process certainly holds the lease."""
        return client.through(lambda transport: FencedTransport(transport, self._fence))

    async def run(self, work: Callable[[Client], Awaitable[None]]) -> None:
        """Waits for the lease, then runs `work(client)` while the lease is held. Releases the lease if canceled. Raises
        LostLease.

        All writes of `work` must use the client that it receives, or another one from `fenced`.
        """
        asked_at = self._env.clock.boottime()
        while not await self._try(self._renew_deadline_s / 2):
            # The period includes the attempt, which may have waited for an apiserver that is still starting.
            period_s = self._retry_period_s * (1 + self._env.rng.random() * JITTER)
            await asyncio.sleep(max(asked_at + period_s - self._env.clock.boottime(), 0))
            asked_at = self._env.clock.boottime()
        self.leading = True
        self._fence.open_until(asked_at + self._renew_deadline_s)
        log.info("leading as %s", self._identity)
        working = asyncio.ensure_future(work(self.fenced(self._client)))
        renewing = asyncio.ensure_future(self._renew())
        try:
            await asyncio.wait((working, renewing), return_when=asyncio.FIRST_COMPLETED)
        finally:
            self.leading = False
            self._fence.close()
            for task in (working, renewing):
                task.cancel()
            results = await asyncio.gather(working, renewing, return_exceptions=True)
            if not isinstance(results[1], LostLease):
                await self._release()
        for result in results:
            if isinstance(result, BaseException) and not isinstance(result, asyncio.CancelledError):
                raise result

    async def _renew(self) -> None:
        """Renews the lease until this fails. Raises LostLease if another process holds the lease, or if it could not be
        renewed within the renew deadline.

        The deadline is measured from before the last successful request, because other candidates measure from the time
        at which they see its result.
        """
        has_failed = False
        while True:
            await asyncio.sleep(min(self._retry_period_s, max(self._fence.remaining_s, 0.0)))
            within_s = self._renew_deadline_s / 2
            if (remaining_s := self._fence.remaining_s) > 0:
                within_s = min(within_s, remaining_s)
            elif has_failed:
                raise LostLease(
                    f"the lease {self._namespace}/{self._name} could not be renewed for {self._renew_deadline_s} s"
                )
            else:
                log.warning("this process was paused: reading the lease %s again before the next write", self._name)
                self._fence.cut_writes()
            asked_at = self._env.clock.boottime()
            if await self._try(within_s):
                self._fence.open_until(asked_at + self._renew_deadline_s)
                has_failed = False
            else:
                # An attempt that took much longer than its limit was interrupted by a pause and does not count as a
                # failure.
                has_failed = self._env.clock.boottime() - asked_at < within_s + self._retry_period_s

    async def _try(self, within_s: float) -> bool:
        """Acquires or renews the lease. Returns whether this process holds it now. Raises LostLease if this process was
        the leader and another one holds the lease.

        `within_s` limits the attempt, so that there is time for another one after a request that hangs.
        """
        try:
            async with asyncio.timeout(within_s):
                return await self._take_or_renew()
        except (ApiError, TransportError, TimeoutError) as error:
            log.warning("the lease %s: %s", self._name, str(error) or "no answer in time")
            return False

    async def _take_or_renew(self) -> bool:
        asked_at = self._env.clock.boottime()
        try:
            lease = await self._client.get(LEASES, self._name, self._namespace)
        except NotFound:
            return await self._write(self._spec(None), None)
        if self._env.clock.boottime() - asked_at > self._renew_deadline_s:
            return False  # this process was paused during the request, so the response is outdated
        now = self._env.clock.monotonic()
        spec = _read_spec(lease)
        if self._observed != spec:
            self._observed, self._observed_at = spec, now
        holder = spec.get("holderIdentity") or ""
        if self.leading and holder != self._identity:
            raise LostLease(
                f"the lease {self._namespace}/{self._name} was taken over by"
                f" {holder or 'another process, which has released it'}"
            )
        held_for_s = float(spec.get("leaseDurationSeconds") or self._lease_duration_s)
        if holder and holder != self._identity and now < self._observed_at + held_for_s:
            return False
        return await self._write(self._spec(spec), lease)

    async def _write(self, spec: Object, lease: Object | None) -> bool:
        try:
            if lease is None:
                body = {
                    "apiVersion": LEASES.api_version,
                    "kind": "Lease",
                    "metadata": {"name": self._name, "namespace": self._namespace},
                    "spec": spec,
                }
                written = await self._client.create(LEASES, body)
            else:
                written = await self._client.update(LEASES, {**lease, "spec": spec})
        except (AlreadyExists, Conflict):
            return False  # another process was faster
        self._observed, self._observed_at = written.get("spec"), self._env.clock.monotonic()
        return True

    def _spec(self, old: Any) -> Object:
        now = format_micro_time(self._env.clock.now())
        mine = bool(old) and old.get("holderIdentity") == self._identity
        transitions = int((old or {}).get("leaseTransitions") or 0)
        return {
            "holderIdentity": self._identity,
            "leaseDurationSeconds": int(self._lease_duration_s),
            "acquireTime": old["acquireTime"] if mine and old.get("acquireTime") else now,
            "renewTime": now,
            "leaseTransitions": transitions if mine or not old else transitions + 1,
        }

    async def _release(self) -> None:
        """Releases the lease, so that the next leader can start immediately."""
        try:
            async with asyncio.timeout(RELEASE_S):
                lease = await self._client.get(LEASES, self._name, self._namespace)
                spec = _read_spec(lease)
                if spec.get("holderIdentity") == self._identity:
                    now = format_micro_time(self._env.clock.now())
                    given_back = {"holderIdentity": "", "leaseDurationSeconds": 1, "renewTime": now}
                    await self._client.update(LEASES, {**lease, "spec": {**spec, **given_back}})
        except (ApiError, TransportError, TimeoutError) as error:
            log.info("the lease %s could not be released: %s", self._name, error)


def _read_spec(lease: Object) -> Object:
    """Returns the spec of a Lease. Raises TransportError if its fields have wrong types."""
    shape = {"spec": {"holderIdentity": str, "leaseDurationSeconds": int, "leaseTransitions": int}}
    if mismatch := find_mismatch(lease, shape):
        raise TransportError(f"the server's response{mismatch}")
    return spec_of(lease)
