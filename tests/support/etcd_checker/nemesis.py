"""Injects faults that are selected by a seed. A round contains each kind once in random order, often at the leader.

kill             SIGKILL to one member, to a majority, or to all, followed by a restart
pause            SIGSTOP and SIGCONT: the member continues with outdated information
isolate          a member is cut off from the others, but not from its clients
one way          a member can only send to the others, or only receive
link             two members cannot communicate; the third reaches both
full disk        the member may reject requests or stop, but must not return wrong data
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from random import Random

from tests.support.etcd_checker.cluster import MEMBERS, Cluster

KINDS = ("kill", "kill many", "pause", "isolate", "one way", "link", "full disk")
FAULT_S = (0.6, 1.6)
PAUSE_S = (0.6, 3.0)
"""The longest pause exceeds the time to live of leases: for the paused member they have expired, for a new leader not.
"""
REST_S = (0.2, 0.7)


class Nemesis:
    def __init__(self, cluster: Cluster, random: Random, say: Callable[[str], None]) -> None:
        self._cluster, self._random, self._say = cluster, random, say

    async def run(self, rounds: int, only: Sequence[str] = KINDS) -> None:
        kinds: dict[str, Callable[[], Awaitable[None]]] = {
            "kill": self._kill, "kill many": self._kill_many, "pause": self._pause, "isolate": self._isolate, "one way": self._one_way,
            "link": self._link, "full disk": self._full_disk,
        }  # fmt: skip
        faults = [kinds[kind] for kind in only]
        for _ in range(rounds):
            for fault in self._random.sample(faults, len(faults)):
                await fault()
                self._cluster.check_alive()
                await asyncio.sleep(self._random.uniform(*REST_S))

    async def _victim(self) -> int:
        leader = await self._cluster.leader() if self._random.random() < 0.6 else None
        return leader or self._random.choice(MEMBERS)

    async def _last(self) -> None:
        await asyncio.sleep(self._random.uniform(*FAULT_S))

    async def _kill(self) -> None:
        victim = await self._victim()
        self._say(f"kill m{victim}")
        await self._cluster.kill(victim)
        await self._last()
        await self._cluster.start(victim)

    async def _kill_many(self) -> None:
        victims = self._random.sample(MEMBERS, self._random.choice((2, 3)))
        self._say(f"kill {' '.join(f'm{each}' for each in victims)}")
        await asyncio.gather(*(self._cluster.kill(each) for each in victims))
        await asyncio.sleep(self._random.uniform(0, FAULT_S[0]))
        for each in victims:
            await self._cluster.start(each)
            await asyncio.sleep(self._random.uniform(0, REST_S[0]))

    async def _pause(self) -> None:
        victim = await self._victim()
        self._say(f"pause m{victim}")
        self._cluster.pause(victim)
        await asyncio.sleep(self._random.uniform(*PAUSE_S))
        self._cluster.resume(victim)

    async def _isolate(self) -> None:
        victim = await self._victim()
        await self._cut(
            f"isolate m{victim}", {(a, b) for a in MEMBERS for b in MEMBERS if (a == victim) != (b == victim)}
        )

    async def _one_way(self) -> None:
        victim = await self._victim()
        others = [each for each in MEMBERS if each != victim]
        deaf = self._random.random() < 0.5
        await self._cut(
            f"m{victim} {'receives nothing' if deaf else 'cannot send'}",
            {(other, victim) if deaf else (victim, other) for other in others},
        )

    async def _link(self) -> None:
        one, other = self._random.sample(MEMBERS, 2)
        await self._cut(f"no link m{one} m{other}", {(one, other), (other, one)})

    async def _cut(self, what: str, pairs: set[tuple[int, int]]) -> None:
        self._say(what)
        self._cluster.cut(pairs)
        await self._last()
        self._cluster.cut(set())

    async def _full_disk(self) -> None:
        victim = await self._victim()
        self._say(f"full disk at m{victim}")
        self._cluster.fill(victim)
        await self._last()
        self._cluster.free(victim)
        process = self._cluster.processes.get(victim)
        if process is not None and process.returncode is not None:
            self._say(f"m{victim} has stopped with exit code {process.returncode}")
            await self._cluster.start(victim)
