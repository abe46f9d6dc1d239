"""The scheduler and the simulated nodes with an apiserver that needs time for each request, on virtual time."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from k8sfromscratch.api.registry import EVENTS, NODES, PODS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, DirectTransport, events
from k8sfromscratch.client.request_slots import RequestSlots
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.cluster.scheduler.preemption import a_pod, running
from tests.support.faults.virtual import run_virtual

REQUEST_S, NODE_COUNT, POD_COUNT = 0.1, 160, 400


@asynccontextmanager
async def busy_cluster(env: Env) -> AsyncIterator[Client]:
    """Yields a client whose own requests take no time, after it has created the pods."""
    server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
    await server.start()

    async def handle_slowly(request: Request) -> Response | Upgrade:
        await asyncio.sleep(REQUEST_S)
        return await server.handle(request)

    client = Client(DirectTransport(server.handle, LOOPBACK))
    nodes, scheduler = (Client(DirectTransport(handle_slowly, LOOPBACK), slots=RequestSlots()) for _ in range(2))
    async with asyncio.TaskGroup() as tasks:
        parts = [
            tasks.create_task(run_simulated_nodes(nodes, env, count=NODE_COUNT)),
            tasks.create_task(run_scheduler(scheduler, env)),
        ]
        await client.create(SERVICE_ACCOUNTS, {"metadata": {"name": "default", "namespace": "default"}})
        while len((await client.list(NODES))["items"]) < NODE_COUNT:
            await asyncio.sleep(5)
        for number in range(POD_COUNT):
            await client.create(PODS, a_pod(f"web-{number}", "1"))
        yield client
        for part in parts:
            part.cancel()
    await server.stop()


def test_each_pod_of_a_large_rollout_starts_soon_and_has_its_event(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(events, "WAITING_MAX", 50)

    async def main(env: Env) -> None:
        async with busy_cluster(env) as client:
            await asyncio.sleep(7)  # four workers of the nodes would need 10 s
            await running(client, "web", POD_COUNT, timeout_s=0.05)
            reasons = [event["reason"] for event in (await client.list(EVENTS, "default"))["items"]]
            assert reasons.count("Scheduled") == POD_COUNT

    run_virtual(main)
