"""All writers of statuses with watches that lag: their writes come to rest, and no time of a condition changes back."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from contextlib import aclosing
from typing import Any
from unittest.mock import AsyncMock, MagicMock

import pytest

from k8sfromscratch.api import registry
from k8sfromscratch.api.conditions import conditions_of
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, DirectTransport, Informer, Informers
from k8sfromscratch.components.csi_sidecar.attacher import Attacher
from k8sfromscratch.components.ingress.reporter import IngressReporter
from k8sfromscratch.components.kubelet.pods import pod_worker
from k8sfromscratch.components.kubelet.pods.decisions.plan import Plan
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, Health, PodRuntime, Sandbox
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.cluster.controller_manager.fixtures import Cluster, select_controllers, workload
from tests.support.faults.late_watches import LateWatches

DELAY_S = 12.0
CONTAINER = {"name": "a", "image": "i:1"}


class Witness:
    """Gives components a client with late watches, and records all versions of objects without delay."""

    def __init__(self, cluster: Cluster, writes: list[str]) -> None:
        self._cluster, self.writes, self._versions = cluster, writes, list[Object]()
        self.client = Client(LateWatches(DirectTransport(cluster._handler, LOOPBACK), DELAY_S, self.writes))

    async def record(self, resource: Resource) -> None:
        async with aclosing(self._cluster.client.watch(resource, None, resource_version="", timeout_s=3600)) as events:
            async for event in events:
                self._versions.append(event.object)

    def list_moved_times(self) -> Iterator[str]:
        """Yields the conditions whose lastTransitionTime has changed although their status has not."""
        last: dict[tuple[str, str], Object] = {}
        for obj in self._versions:
            for new in conditions_of(obj):
                old = last.get(key := (obj["metadata"]["uid"], new["type"]), new)
                if old["status"] == new["status"] and old.get("lastTransitionTime") != new.get("lastTransitionTime"):
                    yield f"{obj['kind']} {obj['metadata']['name']}: {new['type']}"
                last[key] = new

    async def check_rest(self, after_s: float) -> None:
        await asyncio.sleep(after_s)
        assert self._versions and self.writes
        self.writes.clear()
        await asyncio.sleep(4 * DELAY_S)
        assert not Counter(path for path in self.writes if "/leases" not in path and "/events" not in path)
        assert not Counter(self.list_moved_times())


def run_beside(cluster: Cluster, *work: Any) -> None:
    """Runs coroutines until the story ends."""
    for each in work:
        cluster._nodes[str(len(cluster._nodes))] = cluster._tasks.create_task(each)


def test_a_kubelet_comes_to_rest_after_two_changes_of_readiness(play, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pod_worker, "plan", lambda *_: Plan())

    async def story(cluster: Cluster) -> None:
        witness, now = Witness(cluster, []), cluster.env.clock.now()
        probed = [{**CONTAINER, "name": name, "readinessProbe": {"exec": {"command": ["true"]}}} for name in "ab"]
        pod = await cluster.apply(PODS, "web", {"nodeName": "real", "containers": probed})
        containers = tuple(Container(name, name, "s", 0, ContainerState.RUNNING, now) for name in "ab")
        admission = AsyncMock(allocated=lambda pod: pod, pending_resize=lambda uid: None)
        admission.judge.return_value = None
        context = MagicMock(env=cluster.env, client=witness.client, admission=admission, log_links=None)
        context.configure_mock(host_ips=(), runtime_name="test", claims=MagicMock(describe_health=lambda pod: {}))
        worker: Any = pod_worker.PodWorker(context, pod)
        worker._observer.observe = AsyncMock(return_value=PodRuntime((Sandbox("s", 0, True, now),), containers))
        worker._resize_pod = worker._refresh_volumes = AsyncMock()
        worker.probes = MagicMock()
        pods = Informer(witness.client, PODS, cluster.env)
        pods.add_handler(lambda old, new: worker.update(new))
        run_beside(cluster, witness.record(PODS), pods.run(), worker.run())
        for ready, pause_s in (("ab", 3 * DELAY_S), ("b", 6), ("", 0)):
            worker.probes.health.return_value = {name: Health(started=True, ready=name in ready) for name in "ab"}
            worker.poke()
            await asyncio.sleep(pause_s)
        await witness.check_rest(3 * DELAY_S)
        assert not await cluster.ready_pods("")

    play(story, nodes=0, options=select_controllers())


def test_controllers_the_scheduler_and_simulated_nodes_come_to_rest(play) -> None:
    writes: list[str] = []
    pod_spec = {"containers": [CONTAINER], "restartPolicy": "Never"}
    large = {"containers": [{**CONTAINER, "resources": {"requests": {"cpu": "1000"}}}]}
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    specs = [
        (registry.DEPLOYMENTS, workload(2)),
        (registry.STATEFUL_SETS, workload(1, app="set")),
        (registry.DAEMON_SETS, workload(app="daemon")),
        (registry.JOBS, {"template": {"spec": pod_spec}}),
        (registry.SERVICES, {"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80}]}),
        (registry.POD_DISRUPTION_BUDGETS, {"minAvailable": 1, "selector": {"matchLabels": {"app": "web"}}}),
        (registry.HORIZONTAL_POD_AUTOSCALERS, {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 2}),
        (registry.RESOURCE_QUOTAS, {"hard": {"configmaps": "9"}}),
        (PODS, large),
    ]

    async def story(cluster: Cluster) -> None:
        witness = Witness(cluster, writes)
        late = witness.client
        run_beside(cluster, run_simulated_nodes(late, cluster.env, count=1), run_scheduler(late, cluster.env))
        run_beside(cluster, witness.record(NODES), *(witness.record(resource) for resource, _ in specs))
        for resource, spec in specs:
            await cluster.apply(resource, "web", spec)
        for number in range(30):  # changes of other clients, which arrive before the echoes of own writes
            for pod in await cluster.every(PODS):
                patch = {"metadata": {"labels": {"round": str(number)}}}
                await cluster.client.patch(PODS, pod["metadata"]["name"], patch, "default")
            await asyncio.sleep(3)
        await witness.check_rest(10 * DELAY_S)
        assert len(await cluster.ready_pods()) == 2

    play(story, nodes=0, has_scheduler=False, wrap=lambda inner, env: LateWatches(inner, DELAY_S, writes))


def test_the_address_of_an_ingress_is_not_written_over_a_newer_status(play) -> None:
    async def story(cluster: Cluster) -> None:
        backend = {"service": {"name": "web", "port": {"number": 80}}}
        outdated = await cluster.apply(registry.INGRESSES, "web", {"defaultBackend": backend})
        status = {"loadBalancer": {"ingress": [{"ip": "192.0.2.2"}]}}
        await cluster.client.patch(registry.INGRESSES, "web", {"status": status}, "default", subresource="status")
        reporter = IngressReporter(cluster.env)
        reporter.publish([outdated], {}, [{"ip": "192.0.2.1"}])
        run_beside(cluster, reporter.run(cluster.client))
        await asyncio.sleep(5)
        assert (await cluster.get(registry.INGRESSES, "web"))["status"] == status

    play(story, nodes=0, options=select_controllers())


def test_the_echo_of_an_attach_error_does_not_start_the_next_attempt(play) -> None:
    async def story(cluster: Cluster) -> None:
        witness = Witness(cluster, [])
        informers = Informers(witness.client, cluster.env)
        context = MagicMock(client=witness.client, env=cluster.env, informers=informers, node_name="")
        context.features.name = "disks"
        attacher: Any = Attacher(context)
        attacher._worker.queue.add_rate_limited = lambda key: None  # only changes of the object cause an attempt
        spec = {"attacher": "disks", "nodeName": "n1", "source": {"persistentVolumeName": "missing"}}
        await cluster.apply(registry.VOLUME_ATTACHMENTS, "a", spec)
        run_beside(cluster, witness.record(registry.VOLUME_ATTACHMENTS), informers.run(), attacher.run())
        await witness.check_rest(3 * DELAY_S)

    play(story, nodes=0, options=select_controllers())
