"""Runs the real loop and decisions of `kfs cluster watch` in a `World`. The same seed results in the same run.

`watch` is synchronous, so it drives the virtual loop: time passes only in its calls. Before and after each effect,
`interrupt` can pause it or kill it. A new one then starts from the journal.
"""

import asyncio
import json
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import CONFIG_MAPS, NODES, PODS, STATEFUL_SETS
from k8sfromscratch.core import watch_actions
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.waiting import Clock
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.watch.cluster_api import ANSWER_S, IDLE_S, ClusterApi
from k8sfromscratch.provisioning.watch.context import Context
from k8sfromscratch.provisioning.watch.decisions.repairs import Machine
from k8sfromscratch.provisioning.watch.decisions.sizes import Pool
from k8sfromscratch.provisioning.watch.journal import Journal
from k8sfromscratch.provisioning.watch.loop import Watch
from tests.support.cluster.controller_manager.fixtures import workload
from tests.support.faults.virtual import EPOCH, VirtualLoop, virtual_env
from tests.support.provisioner.watch.world import BOOT_S, WATCH, Host, World

SPARE_S = 30


class Killed(BaseException):
    """`kill -9`. The only cleanup of `watch` releases its locks, which the kernel would also do."""


class Simulation(Clock):
    """It is also the clock, the `Server` and the `Lab` of `watch`."""

    boot_s = 60.0
    has_own_etcd = True
    can_create = True

    def __init__(self, directory: Path, runner: asyncio.Runner, seed: int, masters: int, workers: int) -> None:
        self.run = runner.get_loop().run_until_complete
        self.world = World(virtual_env(seed), masters, workers)
        self.rng = self.world.env.rng
        self.file = directory / "watch.json"
        self.listed = list(self.world.hosts)
        self.limits: tuple[int, int] | None = None
        """`min` and `max` of the workers."""
        self.effects: list[str] = []
        self.is_busy = False
        """Whether another command has the lock."""
        self.has_power_control = True
        self.interrupt: Callable[[], None] = lambda: None
        self._loop = runner.get_loop()
        self._is_locked = False
        self._is_over: Callable[[], bool] = lambda: False

    # For tests

    def create_stateful_set(self, name: str, replicas: int, **pod_spec: Any) -> None:
        spec = workload(replicas, app=name, pod_spec=pod_spec, podManagementPolicy="Parallel", serviceName=name)
        self.run(
            self.world.client.create(STATEFUL_SETS, {"metadata": {"name": name}, "spec": spec}, namespace="default")
        )

    def watch(self, duration_s: float, until: Callable[[], object] = lambda: False) -> None:
        """Runs `watch`, and starts it again after each kill."""
        end_s = self.monotonic() + duration_s
        self._is_over = lambda: self.monotonic() >= end_s or bool(until())
        while not self._is_over():
            with suppress(Killed):
                Watch(_KilledContext(self), SPARE_S).run()
        assert self.world.violations == []

    @property
    def journal(self) -> Journal:
        return Journal.load(self.file)

    def list_actions(self) -> list[str]:
        with suppress(NotFound):
            found = self.run(self.world.client.get(CONFIG_MAPS, watch_actions.CONFIG_MAP, watch_actions.NAMESPACE))
            return [f"{action.name} {action.machine}" for action in watch_actions.read_actions(found)]
        return []

    def is_healthy(self) -> bool:
        journal = self.journal
        is_idle = not (journal.repair or journal.resize or journal.unpublished)
        return is_idle and all(map(self.world.is_ready, self.listed))

    def wait(self, duration_s: float) -> None:
        self.run(asyncio.sleep(duration_s))

    def later(self, work: Coroutine[Any, Any, Any]) -> None:
        self.world.tasks.append(self._loop.create_task(work))

    # The clock

    def now(self) -> datetime:
        return EPOCH + timedelta(seconds=self.monotonic())

    def monotonic(self) -> float:
        return self._loop.time()

    def sleep(self, duration_s: float) -> None:
        self.wait(duration_s)
        if self._is_over():
            raise Killed

    # The server

    def request(self, method: str, path: str, body: Any = None) -> Any:
        self.interrupt()
        url = urlsplit(path)
        headers = {"content-type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        data = b"" if body is None else json.dumps(body).encode()
        self.wait(0.01)
        if self.world.writes_to_api(WATCH):
            reply = self.run(
                self.world.client.raw(method, url.path, query=parse_qsl(url.query), headers=headers, body=data)
            )
            if method != "GET":
                self.interrupt()
            if self.world.reads_api(WATCH):
                if reply.status >= 300 and reply.status != 404:
                    raise ApiFailure(reply.status, reply.body.decode())
                return None if reply.status == 404 else json.loads(reply.body)
        self.wait(ANSWER_S)
        raise OSError("timed out")

    def wait_for_event(self, path: str) -> None:
        with suppress(TimeoutError):
            self.run(asyncio.wait_for(self.world.node_changed.wait(), IDLE_S))
        self.world.node_changed.clear()

    # The machines

    @contextmanager
    def _effect(self, text: str, duration_s: float) -> Iterator[None]:
        assert self._is_locked, f"{text} without the lock"
        self.interrupt()
        self.wait(duration_s)
        self.effects.append(text)
        yield
        self.interrupt()

    def list_machines(self) -> list[Machine]:
        return [Machine(name, name.startswith("master")) for name in self.listed]

    @contextmanager
    def lock(self, masters: Sequence[str]) -> Iterator[None]:
        self.wait(0.2)
        if self.is_busy or not any(self.world.talks(WATCH, master) for master in masters):
            raise StepFailed("no lock")
        self._is_locked = True
        try:
            yield
        finally:
            self._is_locked = False

    def count_healthy_members(self, masters: Sequence[str]) -> int:
        return sum(self.world.talks(WATCH, master) for master in masters if master in self.world.list_serving())

    def responds(self, name: str) -> bool:
        return self.world.talks(WATCH, name)

    def has_fence(self, name: str) -> bool:
        return True

    def is_suspended(self, name: str) -> bool:
        return name in self.world.hosts and self.world.hosts[name].is_suspended

    def fence(self, name: str) -> None:
        with self._effect(f"off {name}", 0.5):
            if not self.has_power_control:
                raise StepFailed("the fence device does not respond")
            self.world.hosts[name].cut_power()

    def start(self, name: str) -> None:
        with self._effect(f"on {name}", 0.5):
            if not self.has_power_control:
                raise StepFailed("the fence device does not respond")
            self.world.power_on(name)

    def has_data(self, name: str) -> bool:
        if not self.world.talks(WATCH, name):
            raise StepFailed("no SSH")
        return self.world.hosts[name].has_data

    def may_hide_data(self, name: str) -> bool:
        return False

    def check_deployment(self) -> None:
        pass

    def delete(self, name: str) -> None:
        with self._effect(f"delete {name}", 0.5):
            assert not self.world.hosts.get(name, Host(name)).has_data, f"{name} is deleted with its data"
            self.world.hosts[name] = Host(name, is_on=False, is_installed=False)

    def deploy(self, name: str) -> None:
        with self._effect(f"deploy {name}", BOOT_S):
            assert name in self.listed
            self.world.hosts.setdefault(name, Host(name, is_on=False)).is_installed = True
            self.world.power_on(name)

    def list_pools(self) -> list[Pool]:
        if self.limits is None:
            return []
        workers = tuple(name for name in self.listed if name.startswith("worker"))
        name = f"worker-{len(workers) + 1}"
        node = {"metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}}}
        node |= {"status": {"allocatable": {"memory": "1Gi"}}}
        return [Pool("worker", workers, len(workers) > self.limits[0], node if len(workers) < self.limits[1] else None)]

    def set_listed(self, name: str, *, is_listed: bool) -> None:
        with self._effect(f"{'list' if is_listed else 'drop'} {name}", 0):
            self.listed = [other for other in self.listed if other != name] + [name] * is_listed

    def remove_node(self, name: str) -> None:
        world = self.world
        with self._effect(f"drain {name}", 1):
            for pod in list(world.hosts[name].pods.values()):
                with suppress(NotFound):
                    self.run(world.client.delete(PODS, pod, "default"))
            self.wait(3)
        with self._effect(f"remove {name}", 1), suppress(NotFound):
            world.hosts[name].is_installed = False
            self.run(world.client.delete(NODES, name))


class _KilledContext(Context):
    def __init__(self, simulation: Simulation) -> None:
        super().__init__(ClusterApi(simulation), simulation, simulation.file, simulation)
        self._simulation = simulation

    def save(self) -> None:
        self._simulation.interrupt()
        super().save()


@contextmanager
def simulate(directory: Path, seed: int = 0, masters: int = 3, workers: int = 2) -> Iterator[Simulation]:
    """Yields a cluster whose nodes are ready."""
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:

        async def create() -> Simulation:
            simulation = Simulation(directory, runner, seed, masters, workers)
            await simulation.world.start()
            await asyncio.sleep(3)
            return simulation

        simulation = runner.run(create())
        try:
            yield simulation
        finally:
            runner.run(simulation.world.stop())
