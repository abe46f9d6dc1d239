"""Keeps etcd below its quota: compacts early, defragments, and clears the alarm NOSPACE.

    measure ─► compact ─► measure ─► defragment one member ─► measure ─► … ─► clear the alarm

A round begins when 1 % of the quota was written, when a write has found no room, and every IDLE_S if other programs can
write to the store. Most rounds only measure. `core.protocols.etcd.space` makes the decisions. `compaction` deletes
history by age.

All apiservers run rounds. They use no lock, because etcd cannot store one while it has the alarm. A second compaction of
the same revision has no effect, and all apiservers defragment the members in the same order.

The apiserver also compacts if `--etcd-compaction-interval` is 0. If the history is as large as the room up to 92 % of
the quota, the newer half of that size remains. Only one second remains if a write finds no room, if etcd is above 75 %
and has grown, or if it has the alarm.

The alarm is cleared when all members are below 96 %, and never while the alarm CORRUPT is active.

The quota of upstream's etcd limits the file, including free pages. The apiserver defragments a member if that at least
doubles the distance to the quota. The member serves no request meanwhile, so with more than 256 MiB of data, this waits
until the file has 85 % of the quota. While a member is down, it waits for the alarm.
"""

import asyncio
import logging
from contextlib import suppress

from k8sfromscratch.api.errors import Timeout
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.space import Space
from k8sfromscratch.core.protocols.etcd.space import StoreSize, can_clear_alarm, select_fragmented
from k8sfromscratch.storage.interface import Compacted, Maintenance, StorageError, Unavailable

log = logging.getLogger(__name__)

IDLE_S = 10.0
_PAUSE_S = 0.25
"""The shortest time between two rounds, because a rejected client can demand one with each request."""
_GRACE_S = 1.0
"""The time in which the feeds of other apiservers can receive a revision before it is compacted."""
_STAGGER_S = 0.5
"""An apiserver waits up to this time before a defragmentation. The others then notice that one has begun."""
_REST_FACTOR = 3
"""After defragmentations, the members only serve for this multiple of their duration."""
_RETRY_S = 60.0
"""The time after a failed defragmentation. It needs free disk space, and the role root if etcd checks permissions."""


class Upkeep:
    def __init__(self, maintenance: Maintenance, space: Space, feed: Feed, env: Env) -> None:
        self._maintenance = maintenance
        self._space = space
        self._feed = feed
        self._env = env
        self._defragment_from_s = 0.0
        self._outdated: set[int] = set()
        """The members that were not defragmented since the last early compaction."""

    async def run(self) -> None:
        """Runs rounds until it is canceled."""
        while True:
            is_demanded, finished = self._space.begin_round()
            try:
                await self._run_round(is_demanded)
            except Unavailable as error:
                log.debug("cannot check the size of etcd: %s", error)  # the feed reports outages
            except StorageError as error:
                log.warning("cannot keep etcd below its quota: %s", error)
            finally:
                finished.set()
            await asyncio.sleep(_PAUSE_S)
            with suppress(TimeoutError):
                async with asyncio.timeout(IDLE_S if self._maintenance.is_shared else None):
                    await self._space.needs_upkeep.wait()

    async def _run_round(self, is_demanded: bool) -> None:
        size = await self._measure()
        if size.has_corruption_alarm:
            return  # an administrator needs the data as it is
        now_s = asyncio.get_running_loop().time()
        if revision := self._space.usage.select_revision(self._feed.revision, now_s, is_demanded=is_demanded):
            await self._compact(revision)
            size = await self._measure()
            self._outdated = {member.member_id for member in size.members}
        is_paused = asyncio.get_running_loop().time() < self._defragment_from_s
        if not is_paused and select_fragmented(size, self._outdated) is not None:
            await self._defragment(len(size.members))
            size = await self._measure()
        if can_clear_alarm(size):
            await self._maintenance.clear_space_alarm()
            self._space.usage.has_alarm = False
            log.warning("cleared the alarm NOSPACE: etcd has %s", self._describe_usage())

    async def _measure(self) -> StoreSize:
        size = await self._maintenance.measure()
        # The estimate would count a write twice if the feed received it after the measurement.
        with suppress(Timeout):
            await self._feed.reach(size.revision)
        self._space.usage.add_measurement(size, asyncio.get_running_loop().time())
        return size

    async def _compact(self, revision: int) -> None:
        await asyncio.sleep(_GRACE_S)
        is_first = False
        for step in self._space.usage.list_steps(revision):
            with suppress(Compacted):  # another apiserver, or the periodic compaction, was earlier
                await self._maintenance.discard_history(step)
                is_first = True
        if is_first:
            self._space.is_tight = True
            log.info("compacted revision %d early, because etcd had %s", revision, self._describe_usage())
        self._space.usage.add_compaction(revision, asyncio.get_running_loop().time())
        self._space.needs_upkeep.set()  # other members can free their pages later

    async def _defragment(self, members_max: int) -> None:
        """Defragments one member after the other, each time only after all of them have answered a read."""
        loop = asyncio.get_running_loop()
        await asyncio.sleep(self._env.rng.uniform(0, _STAGGER_S))
        began_s = loop.time()
        try:
            for _ in range(members_max):
                await self._maintenance.wait_for_members()
                member = select_fragmented(await self._measure(), self._outdated)
                if member is None:
                    break
                await self._maintenance.defragment(member.member_id)
                self._outdated.discard(member.member_id)
                log.info("defragmented etcd's member %x, whose file had %d bytes", member.member_id, member.file_bytes)
        except StorageError as error:
            self._defragment_from_s = loop.time() + _RETRY_S
            log.warning("cannot defragment etcd, trying again in %g s: %s", _RETRY_S, error)
        else:
            self._defragment_from_s = loop.time() + _REST_FACTOR * (loop.time() - began_s)

    def _describe_usage(self) -> str:
        usage = self._space.usage
        return f"{usage.occupied_bytes / 1e6:.0f} of {usage.quota_bytes / 1e6:.0f} MB"
