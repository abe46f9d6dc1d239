"""Runs the jobs that only one replica of the controller may do: writing statuses and events.

All replicas route requests. A replica that cannot renew its lease, for example because the apiserver does not answer,
therefore stops only these jobs, and becomes a candidate again.
"""

import logging
import socket
from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from k8sfromscratch.client import Client, LeaderElector, LostLease
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.supervision import Supervisor

log = logging.getLogger(__name__)

Job = Callable[[Client], Awaitable[None]]
"""Runs until canceled. Must send its writes with the client that it receives."""


async def run_elected(client: Client, env: Env, lease: str, jobs: Sequence[Job]) -> None:
    """Runs the jobs while this process holds the lease, until canceled."""

    async def work(elected: Client) -> None:
        async with Supervisor(env, "leader") as tasks:
            for job in jobs:
                tasks.start(job.__qualname__, partial(job, elected))
            await tasks.wait()

    identity = f"{socket.gethostname()}_{env.uid()}"
    while True:
        try:
            await LeaderElector(client, env, lease, identity=identity).run(work)
        except LostLease as error:
            log.warning("%s; another replica writes the statuses", error)
