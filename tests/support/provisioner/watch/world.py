"""Machines and their network around the real apiserver, controllers and scheduler, on virtual time.

A machine has a small kubelet and the reports of its proxy. Its pods keep running while it is paused or cut off. etcd is one
store, which a master serves only if it reaches a majority of the masters.
"""

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import AlreadyExists, ApiError
from k8sfromscratch.api.objects import Object, is_deleting, spec_of
from k8sfromscratch.api.registry import LEASE_NAMESPACE, LEASES, NODES, PODS
from k8sfromscratch.api.times import format_micro_time
from k8sfromscratch.client import Client, DirectTransport, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.controller_manager.app import run_controllers
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.simulated.kubelet import node_object
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.node_failures import MACHINE_STATE, RUNNING, STOPPING, SUSPECTS, read_suspects
from k8sfromscratch.provisioning.watch.decisions.repairs import Machine
from tests.support.faults.faulty_transport import FaultyTransport

CONTROLLERS = ("nodelifecycle", "taint-eviction-controller", "podgc", "statefulset", "serviceaccount")
WATCH = "watch"
"""The name of the control host in the network."""
BOOT_S = 8.0
TICK_S = 1.0


@dataclass
class Host:
    name: str
    is_on: bool = True
    is_paused: bool = False
    is_suspended: bool = False
    """The user has paused it with the provider's own commands."""
    is_broken: bool = False
    """It never completes a boot."""
    is_installed: bool = True
    has_data: bool = False
    booted_s: float = 0.0
    renewal_due_s: float = 0.0
    pods: dict[str, str] = field(default_factory=dict)
    """The names of the running pods, by UID."""

    @property
    def is_master(self) -> bool:
        return self.name.startswith("master")

    def cut_power(self) -> None:
        self.is_on = self.is_paused = self.is_suspended = False
        self.pods.clear()


class World:
    def __init__(self, env: Env, masters: int, workers: int) -> None:
        self.env = env
        self._loop = asyncio.get_running_loop()
        names = [f"{role}-{n + 1}" for role, count in (("master", masters), ("worker", workers)) for n in range(count)]
        self.hosts = {name: Host(name) for name in names}
        self.blocked: list[tuple[str, str]] = []
        """The source and the destination of dropped packets."""
        self.violations: list[str] = []
        self.node_changed = asyncio.Event()
        self.tasks: list[asyncio.Task[Any]] = []

    @property
    def now_s(self) -> float:
        return self._loop.time()

    def spawn(self, work: Coroutine[Any, Any, Any]) -> None:
        self.tasks.append(asyncio.create_task(work))

    async def start(self) -> None:
        self.server = embedded(LocalStorage.memory(self.env), self.env, signing_key=pki.make_key())
        await self.server.start()
        self.client = Client(DirectTransport(self.server.handle, LOOPBACK))
        self._of_controllers = FaultyTransport(DirectTransport(self.server.handle, LOOPBACK))
        informers = Informers(self.client, self.env)
        self.nodes, self.pods = informers.get(NODES), informers.get(PODS)
        self.nodes.add_handler(lambda old, new: self.node_changed.set())
        self.spawn(informers.run())
        self.spawn(run_controllers(Client(self._of_controllers), self.env, Options(controllers=CONTROLLERS)))
        self.spawn(run_scheduler(Client(self._of_controllers), self.env))
        await informers.wait_synced()
        self.spawn(self._run_hosts())

    async def stop(self) -> None:
        for task in self.tasks:
            task.cancel()
        results = await asyncio.gather(*self.tasks, return_exceptions=True)
        await self.server.stop()
        for result in results:
            if isinstance(result, Exception):
                raise result

    # The network

    def is_active(self, name: str) -> bool:
        if (host := self.hosts.get(name)) is None:
            return name == WATCH
        return (
            host.is_on and not (host.is_paused or host.is_suspended or host.is_broken) and self.now_s >= host.booted_s
        )

    def sends(self, source: str, target: str) -> bool:
        return self.is_active(source) and self.is_active(target) and (source, target) not in self.blocked

    def talks(self, first: str, second: str) -> bool:
        return self.sends(first, second) and self.sends(second, first)

    def list_serving(self) -> list[str]:
        masters = [name for name, host in self.hosts.items() if host.is_master]
        leaders = [name for name in masters if 2 * sum(self.talks(name, other) for other in masters) > len(masters)]
        return [name for name in masters if leaders and self.talks(name, leaders[0])]

    def writes_to_api(self, name: str) -> bool:
        """An open connection delivers a request, also if no answer returns."""
        return any(self.sends(name, master) for master in self.list_serving())

    def reads_api(self, name: str) -> bool:
        return any(self.talks(name, master) for master in self.list_serving())

    # The machines

    def power_on(self, name: str) -> None:
        host = self.hosts[name]
        if not host.is_on:
            host.is_on = True
            host.booted_s = host.renewal_due_s = self.now_s + BOOT_S

    async def shut_down(self, name: str) -> None:
        patch = {"metadata": {"annotations": {MACHINE_STATE: STOPPING}}}
        await self.client.patch(LEASES, name, patch, namespace=LEASE_NAMESPACE)
        self.hosts[name].cut_power()

    def list_running(self) -> dict[str, list[str]]:
        """Returns the machines on which each pod runs."""
        running: dict[str, list[str]] = {}
        for host in self.hosts.values():
            for pod in host.pods.values():
                running.setdefault(pod, []).append(host.name)
        return running

    def is_ready(self, name: str) -> bool:
        return self.is_active(name) and is_condition_true(self.nodes.store.get(name) or {}, "Ready")

    async def _run_hosts(self) -> None:
        while True:
            self._of_controllers.fault = None if self.list_serving() else "refuse"
            for host in list(self.hosts.values()):
                node = self.nodes.store.get(host.name)
                if host.is_on and Machine(host.name, host.is_master, node).is_fenced:
                    self.violations.append(f"{self.now_s:.0f} s: {host.name} is on, and has the taint")
                if host.is_installed and self.writes_to_api(host.name):
                    with suppress(ApiError):
                        await self._run_kubelet(host, node)
            await asyncio.sleep(TICK_S)

    async def _run_kubelet(self, host: Host, node: Object | None) -> None:
        name = host.name
        if self.now_s >= host.renewal_due_s:
            host.renewal_due_s = self.now_s + 10
            await self._renew_lease(name)
        if not self.reads_api(name):
            return
        await self._sync_pods(host)
        registered = node_object(name, "192.0.2.1", "10.0.0.0/24", self.env.clock.now())
        registered["status"]["allocatable"]["memory"] = "1Gi"
        silent = {other["metadata"]["name"] for other in self.nodes.store.list()}
        silent = {other for other in silent if not self.talks(name, other)}
        if node is None:
            await self.client.create(NODES, registered | {"spec": {}})
        elif not is_condition_true(node, "Ready") and self.env.rng.random() < 0.5:  # the status follows the pods
            await self.client.patch(NODES, name, {"status": registered["status"]}, subresource="status")
        elif silent != read_suspects(node):
            await self.client.patch(NODES, name, {"metadata": {"annotations": {SUSPECTS: ",".join(sorted(silent))}}})

    async def _renew_lease(self, name: str) -> None:
        metadata = {"name": name, "annotations": {MACHINE_STATE: RUNNING}}
        lease = {"metadata": metadata, "spec": {"renewTime": format_micro_time(self.env.clock.now())}}
        if self.nodes.store.get(name) is None:
            with suppress(AlreadyExists):
                await self.client.create(LEASES, lease, namespace=LEASE_NAMESPACE)
        await self.client.patch(LEASES, name, lease, namespace=LEASE_NAMESPACE)

    async def _sync_pods(self, host: Host) -> None:
        bound = [pod for pod in self.pods.store.list() if spec_of(pod).get("nodeName") == host.name]
        host.pods = {pod["metadata"]["uid"]: pod["metadata"]["name"] for pod in bound if not is_deleting(pod)}
        for pod, hosts in self.list_running().items():
            if len(hosts) > 1:
                self.violations.append(f"{self.now_s:.0f} s: {pod} runs on {' and '.join(hosts)}")
        for pod in filter(is_deleting, bound):
            metadata = pod["metadata"]
            await self.client.delete(PODS, metadata["name"], "default", uid=metadata["uid"], grace_period_s=0)
