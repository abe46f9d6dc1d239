"""An outage of the control plane does not look like failed nodes, and long queues do not end a leader's lease.

`KFS_NODES` sets the number of nodes.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

import pytest

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.registry import EVENTS, LEASES, NODES, PODS, REPLICA_SETS
from k8sfromscratch.client import Client, DirectTransport, LeaderElector
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base import long_work
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.controller_manager.app import run_controllers
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.plan import Plan
from tests.support.cluster.controller_manager.fixtures import CONTROLLER_MANAGER, controller, workload
from tests.support.cluster.controller_manager.runner import build_runner
from tests.support.faults.faulty_transport import Fault, FaultyTransport
from tests.support.faults.virtual import VirtualLoop, run_virtual

NODE_COUNT = int(os.environ.get("KFS_NODES", "6"))
OPTIONS = Options(controllers=("nodelifecycle", "taint-eviction-controller", "podgc", "replicaset", "serviceaccount"))
KUBELETS_LATER_S = 15
"""The kubelets return so much later than the controllers. Their longest delay between two renewals is 7 s."""


class ControlPlane:
    """An apiserver and a controller manager without leader election, which can restart."""

    def __init__(self, env: Env, tasks: asyncio.TaskGroup) -> None:
        self.env, self._tasks, self._started = env, tasks, list[asyncio.Task[None]]()
        self._storage, self._key = LocalStorage.memory(env), pki.make_key()
        self.client = Client(self._connect(LOOPBACK))
        self.of_kubelets, self._caches = (
            FaultyTransport(self._connect(LOOPBACK)),
            FaultyTransport(self._connect(CONTROLLER_MANAGER)),
        )
        self._accounts: list[FaultyTransport] = []

    def _connect(self, user: object) -> DirectTransport:
        return DirectTransport(lambda request: self.server.handle(request), user)

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        self._started.append(self._tasks.create_task(work))
        return self._started[-1]

    async def start_apiserver(self) -> None:
        self.server = embedded(self._storage, self.env, signing_key=self._key)
        await self.server.start()

    def start_controllers(self) -> None:
        def client_of(account: str) -> Client:
            self._accounts.append(FaultyTransport(self._connect(controller(account))))
            return Client(self._accounts[-1])

        self.controllers = self.start(run_controllers(Client(self._caches), self.env, OPTIONS, client_of=client_of))

    def disturb_controllers(self, fault: Fault | None) -> None:
        for transport in (self._caches, *self._accounts):
            transport.fault = fault

    async def stop(self) -> None:
        for task in self._started:
            task.cancel()
        await self.server.stop()


async def restart_apiserver(plane: ControlPlane, duration_s: float) -> None:
    plane.disturb_controllers("refuse")
    plane.of_kubelets.fault = "refuse"
    await plane.server.stop()
    await asyncio.sleep(duration_s)
    await plane.start_apiserver()
    plane.disturb_controllers(None)
    await asyncio.sleep(KUBELETS_LATER_S)
    plane.of_kubelets.fault = None


async def restart_controllers(plane: ControlPlane, duration_s: float) -> None:
    plane.controllers.cancel()
    plane.of_kubelets.fault = "refuse"
    await asyncio.sleep(duration_s)
    plane.start_controllers()
    await asyncio.sleep(KUBELETS_LATER_S)
    plane.of_kubelets.fault = None


async def stall_watches(plane: ControlPlane, duration_s: float) -> None:
    """The cache of the Leases stays behind for minutes afterwards."""
    plane.disturb_controllers("hang")
    await asyncio.sleep(duration_s)
    plane.disturb_controllers(None)


OUTAGES: tuple[tuple[Callable[[ControlPlane, float], Awaitable[None]], float], ...] = (
    (restart_apiserver, 38),
    (restart_apiserver, 400),
    (restart_controllers, 400),
    (stall_watches, 11),
)


def test_no_node_is_marked_and_no_pod_is_replaced_after_an_outage(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("ERROR", "k8sfromscratch")  # each node logs each failed renewal

    async def list_marked(client: Client) -> set[str]:
        nodes, events = (await client.list(NODES))["items"], (await client.list(EVENTS))["items"]
        unready = {node["metadata"]["name"] for node in nodes if not is_condition_true(node, "Ready")}
        return unready | {event["involvedObject"]["name"] for event in events if event["reason"] == "NodeNotReady"}

    async def list_ready_pods(client: Client) -> set[str]:
        return {pod["metadata"]["uid"] for pod in (await client.list(PODS))["items"] if is_condition_true(pod, "Ready")}

    async def main(env: Env) -> None:
        async with asyncio.TaskGroup() as tasks:
            plane = ControlPlane(env, tasks)
            await plane.start_apiserver()
            plane.start_controllers()
            scheduler = plane.start(run_scheduler(plane.client, env))
            kubelets = plane.start(
                run_simulated_nodes(Client(plane.of_kubelets), env, count=NODE_COUNT, pod_cidr="10.0.0.0/8")
            )
            await plane.client.create(
                REPLICA_SETS, {"metadata": {"name": "web"}, "spec": workload(NODE_COUNT)}, namespace="default"
            )
            await asyncio.sleep(30)
            scheduler.cancel()
            pods = await list_ready_pods(plane.client)
            assert len(pods) == NODE_COUNT
            for outage, duration_s in OUTAGES:
                await outage(plane, duration_s)
                await asyncio.sleep(70)
                assert await list_marked(plane.client) == set(), (outage.__name__, duration_s)
                assert await list_ready_pods(plane.client) == pods
            kubelets.cancel()
            await asyncio.sleep(110)
            assert "node-1" in await list_marked(plane.client), "a failed node is noticed although the cache is behind"
            await plane.stop()

    run_virtual(main)


@pytest.mark.parametrize("failure_at_s", [0, 45], ids=["first read", "last read"])
def test_one_failed_read_of_a_lease_does_not_restart_the_grace_period(
    monkeypatch: pytest.MonkeyPatch, failure_at_s: float
) -> None:
    list_objects, failures = Client.list, []

    async def main(env: Env) -> None:
        async def fail_once(client: Client, resource: Any, *arguments: Any, **options: Any) -> Any:
            if resource is LEASES and not failures and env.clock.monotonic() >= ended_s + failure_at_s:
                failures.append(resource)
                raise TransportError("the connection broke")
            return await list_objects(client, resource, *arguments, **options)

        async with asyncio.TaskGroup() as tasks:
            plane = ControlPlane(env, tasks)
            await plane.start_apiserver()
            plane.start_controllers()
            kubelets = plane.start(run_simulated_nodes(plane.client, env, count=1))
            await asyncio.sleep(20)
            kubelets.cancel()
            ended_s = env.clock.monotonic()
            monkeypatch.setattr(Client, "list", fail_once)
            await asyncio.sleep(OPTIONS.monitoring.grace_period_s + 2 * OPTIONS.monitoring.monitor_period_s)
            assert failures and not is_condition_true(await plane.client.get(NODES, "node-1"), "Ready")
            await plane.stop()

    run_virtual(main)


def test_a_leader_renews_its_lease_while_all_controllers_have_long_queues(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each plan blocks the loop for 0.1 s. One plan of each of the 100 workers would exceed the renew deadline."""
    monkeypatch.setattr(long_work, "SLICE_STEPS", 1)  # on a real clock, each of these plans ends the slice
    planned = []

    async def plan(key: str, now: object) -> Plan:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualLoop)
        loop._virtual_now += 0.1
        planned.append(key)
        return Plan()

    async def main(env: Env) -> None:
        async def work(client: Client) -> None:
            runners = [build_runner(env, plan, workers=5) for _ in range(20)]
            async with asyncio.TaskGroup() as tasks:
                running = [tasks.create_task(runner.run()) for runner in runners]
                for runner in runners:
                    for number in range(20):
                        runner.enqueue(f"tenant/{number}")
                while len(planned) < 400:
                    await asyncio.sleep(1)
                    assert elector._fence.remaining_s > 4
                for task in running:
                    task.cancel()

        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
        await server.start()
        elector = LeaderElector(Client(DirectTransport(server.handle, LOOPBACK)), env, "manager", identity="a")
        await elector.run(work)
        await server.stop()

    run_virtual(main)
