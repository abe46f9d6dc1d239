"""Runs scenarios with our apiserver, controllers and scheduler, in this process and on virtual time."""

import asyncio
import random
from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime

from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env, LoopClock
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.virtual_time.loop import VirtualLoop
from k8sfromscratch.components.apiserver.aggregation.decisions.api_services import OWN_SERVICE
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.controller_manager.app import run_controllers
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import Settings
from k8sfromscratch.components.controller_manager.decisions.nodes.node_lifecycle import Monitoring
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.oracle import metrics
from tests.support.oracle.play import AUTOSCALER_PERIOD_S, EVICTION_RATE, Player, choose_grace_s, run_beside
from tests.support.oracle.results import Result
from tests.support.oracle.trial import Scenario
from tests.support.oracle.world import Space, World

_ROOT_CA = "-----BEGIN CERTIFICATE-----\n"
"""The controllers only copy this text."""


def run_ours(scenarios: Sequence[Scenario], start: datetime, seed: int = 0) -> dict[str, Result]:
    """Returns the result of each scenario. The clock begins at `start`, and `seed` selects names and breaks ties."""
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(_run(scenarios, start, seed))


async def _run(scenarios: Sequence[Scenario], start: datetime, seed: int) -> dict[str, Result]:
    env, spaces = Env(LoopClock(start), random.Random(seed)), defaultdict[str, Space](Space)
    answer_metrics = metrics.create_handler(spaces, env.clock)
    extensions = {f"{metrics.VERSION}.{group}": answer_metrics for group in metrics.GROUPS}
    server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key(), extensions=extensions)

    def connect(user: str, *groups: str) -> Client:
        return Client(DirectTransport(server.handle, UserInfo(user, (*groups, "system:authenticated"))))

    def connect_account(account: str) -> Client:
        return connect(f"system:serviceaccount:kube-system:{account}", "system:serviceaccounts")

    grace_s = choose_grace_s(scenarios)
    options = Options(
        monitoring=Monitoring(grace_period_s=grace_s, eviction_rate=EVICTION_RATE),
        autoscaling=Settings(sync_period_s=AUTOSCALER_PERIOD_S, downscale_stabilization_s=AUTOSCALER_PERIOD_S),
        root_ca=_ROOT_CA,
    )
    world = World(connect("admin", "system:masters"), env.clock, spaces)
    await server.start()
    try:
        await metrics.register(world.client, dict(zip(("namespace", "name"), OWN_SERVICE, strict=True)))
        return await run_beside(
            Player(world, len(scenarios)).play_all(scenarios),
            world.watch(has_events=any(each.has_events for each in scenarios)),
            world.kubelet.send_heartbeats(grace_s / 5),
            run_controllers(connect("system:kube-controller-manager"), env, options, client_of=connect_account),
            run_scheduler(connect("system:kube-scheduler"), env),
        )
    finally:
        await server.stop()
