"""Two controller managers on virtual time, whose leader is paused at a random moment of a rollout.

Each run checks what the paused leader sends after it resumes, and how many pods the Deployment has at every moment.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from itertools import product

import pytest

from k8sfromscratch.api.registry import DEPLOYMENTS, PODS
from k8sfromscratch.client import Client, DirectTransport, LeaderElector, LostLease
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.controller_manager.app import run_controllers
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.checks.pod_counter import PodCounter
from tests.support.faults.virtual import run_virtual
from tests.support.faults.virtual_process import NetworkTransport, ProcessLoop, VirtualProcess

SIGNING_KEY = pki.make_key()
REPLICAS, SURGE = 6, 2
"""The Deployment has maxSurge 25 %, rounded up."""
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager"
CONTROLLERS = (
    "deployment-controller",
    "replicaset-controller",
    "serviceaccount-controller",
    "node-lifecycle-controller",
)
BUSY_S = 1.0
"""The controllers write most of a rollout within this time."""
LEASE_PHASE_S = 20.0
"""The pause begins at any moment between two renewals of the lease, so this is longer than the lease lasts."""


class Manager:
    """A controller manager. It starts again after it lost its lease, as a service manager starts it."""

    def __init__(self, transport: DirectTransport, env: Env, name: str) -> None:
        self.network, self._env, self._name = NetworkTransport(transport, env), env, name
        self.process = VirtualProcess()
        self.elector: LeaderElector | None = None
        self.task = self.process.start(self._run())

    async def _run(self) -> None:
        client = Client(self.network)
        while True:
            self.elector = LeaderElector(client, self._env, "kube-controller-manager", identity=self._name)
            with suppress(LostLease):
                await self.elector.run(
                    lambda fenced: run_controllers(fenced, self._env, Options(controllers=CONTROLLERS))
                )

    @property
    def leads(self) -> bool:
        return self.elector is not None and self.elector.leading


def deployment(image: str) -> dict:
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "c", "image": image}]}}
    spec = {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": spec,
    }


@asynccontextmanager
async def cluster(env: Env) -> AsyncIterator[tuple[Client, list[Manager], PodCounter]]:
    storage, pods = LocalStorage.memory(env), PodCounter()
    server = embedded(storage, env, signing_key=SIGNING_KEY)
    await server.start()
    transport = DirectTransport(server.handle, LOOPBACK)
    client = Client(transport)
    managers = [Manager(transport, env, name) for name in ("a", "b")]
    others = [
        asyncio.ensure_future(work)
        for work in (pods.run(storage), run_simulated_nodes(client, env, count=3), run_scheduler(client, env))
    ]
    try:
        yield client, managers, pods
    finally:
        tasks = [*others, *(manager.task for manager in managers)]
        for manager in managers:
            manager.process.resume()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await server.stop()


async def rolled_out(client: Client, image: str) -> None:
    async with asyncio.timeout(600):
        while True:
            pods = (await client.list(PODS, "default"))["items"]
            good = [
                p
                for p in pods
                if p["spec"]["containers"][0]["image"] == image and p.get("status", {}).get("phase") == "Running"
            ]
            if len(good) == len(pods) == REPLICAS:
                return
            await asyncio.sleep(0.5)


async def pause_the_leader(env: Env, pause_s: float) -> None:
    async with cluster(env) as (client, managers, pods):
        while not any(manager.leads for manager in managers):
            await asyncio.sleep(0.1)
        await asyncio.sleep(env.rng.random() * LEASE_PHASE_S)
        for image in ("app:1", "app:2"):
            (leader,) = [manager for manager in managers if manager.leads]
            await client.apply(DEPLOYMENTS, deployment(image), field_manager="test")
            await asyncio.sleep(env.rng.random() * BUSY_S)
            leader.process.pause()
            await asyncio.sleep(pause_s)
            before = len(leader.network.sent)
            leader.process.resume()
            await rolled_out(client, image)
            await asyncio.sleep(LEASE_PHASE_S)
            sent = leader.network.sent[before:]
            writes = [i for i, (method, _) in enumerate(sent) if method != "GET"]
            assert ("GET", LEASE) in sent[: writes[0] if writes else None]
            assert [manager.leads for manager in managers].count(True) == 1
        assert REPLICAS <= pods.most <= REPLICAS + SURGE


@pytest.mark.parametrize(("pause_s", "seed"), [(pause_s, seed) for seed, pause_s in product(range(17), (20, 65, 300))])
def test_a_paused_leader_reads_its_lease_before_it_writes(pause_s: float, seed: int) -> None:
    """Each run has two pauses: one in the first rollout, and one during an update."""
    run_virtual(lambda env: pause_the_leader(env, pause_s), seed, new_event_loop=ProcessLoop)
