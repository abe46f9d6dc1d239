"""The work of controllers grows linearly with the number of pods. The tests count the objects that they read."""

import asyncio

import pytest

from k8sfromscratch.api.registry import (
    CONFIG_MAPS,
    DAEMON_SETS,
    ENDPOINT_SLICES,
    JOBS,
    NAMESPACES,
    NODES,
    POD_DISRUPTION_BUDGETS,
    PODS,
    SERVICES,
    STATEFUL_SETS,
)
from k8sfromscratch.client import Client
from k8sfromscratch.client.store import Store
from k8sfromscratch.components.controller_manager.options import Options
from tests.support.cluster.controller_manager.fixtures import workload

pytestmark = pytest.mark.default_objects

FEW, MANY = 100, 300
CHANGE_EVERY_S = 0.002
"""About the rate of a real apiserver."""
SERVICE = {"ports": [{"port": 80}]}


@pytest.fixture
def read(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The size of each result that a store has returned from an index."""
    sizes, by_index = [], Store.by_index

    def counting(self: Store, index: str, value: str) -> list[dict]:
        found = by_index(self, index, value)
        sizes.append(len(found))
        return found

    monkeypatch.setattr(Store, "by_index", counting)
    return sizes


async def create_pods(cluster, apps: list[str]) -> None:
    for number, app in enumerate(apps):
        await cluster.apply(PODS, f"p{number}", workload()["template"]["spec"], metadata={"labels": {"app": app}})


async def create_job(cluster, count: int) -> None:
    template = workload(pod_spec={"restartPolicy": "Never"})["template"]
    await cluster.apply(JOBS, "work", {"parallelism": count, "template": template})


async def create_daemon_set(cluster, count: int) -> None:
    for number in range(count):
        await cluster.apply(NODES, f"n{number}", {})
    await cluster.apply(DAEMON_SETS, "agent", workload(pod_spec={"tolerations": [{"operator": "Exists"}]}))


async def create_large_service(cluster, count: int) -> None:
    await cluster.apply(SERVICES, "web", {**SERVICE, "selector": {"app": "web"}})
    await create_pods(cluster, ["web"] * count)


async def create_small_services(cluster, count: int) -> None:
    for number in range(count // 5):
        await cluster.apply(SERVICES, f"s{number}", {**SERVICE, "selector": {"app": f"a{number}"}})
    await create_pods(cluster, [f"a{number // 5}" for number in range(count)])


async def create_stateful_set(cluster, count: int, name: str = "db") -> None:
    labels = {"app": name}
    storage = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    spec = {
        "replicas": count,
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": labels},
        "template": {**workload()["template"], "metadata": {"labels": labels}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": storage}],
    }
    await cluster.apply(STATEFUL_SETS, name, spec)


async def create_small_stateful_sets(cluster, count: int) -> None:
    for number in range(count // 5):
        await create_stateful_set(cluster, 5, f"db{number}")


async def create_small_budgets(cluster, count: int) -> None:
    for number in range(count // 5):
        spec = {"minAvailable": 1, "selector": {"matchLabels": {"app": f"a{number}"}}}
        await cluster.apply(POD_DISRUPTION_BUDGETS, f"b{number}", spec)
    await create_pods(cluster, [f"a{number // 5}" for number in range(count)])


@pytest.mark.parametrize(
    ("controller", "create"),
    [
        ("job-controller", create_job),
        ("daemonset-controller", create_daemon_set),
        ("statefulset-controller", create_stateful_set),
        ("statefulset-controller", create_small_stateful_sets),
        ("disruption-controller", create_small_budgets),
        ("endpoints-controller", create_large_service),
        ("endpointslice-controller", create_large_service),
        ("endpointslice-controller", create_small_services),
    ],
)
def test_reads_for_each_changed_pod_do_not_grow(play, read: list[int], controller: str, create) -> None:
    reads_per_pod = {}

    def measure(count: int) -> None:
        async def story(cluster) -> None:
            await create(cluster, count)
            await asyncio.sleep(2)
            pods = await cluster.every(PODS)
            assert len(pods) == count
            read.clear()
            for number, pod in enumerate(pods):
                ready = [{"type": "Ready", "status": "True"}]
                status = {"phase": "Running", "podIP": f"10.1.{number // 200}.{number % 200 + 1}", "conditions": ready}
                name = pod["metadata"]["name"]
                await cluster.client.patch(PODS, name, {"status": status}, "default", subresource="status")
                await asyncio.sleep(CHANGE_EVERY_S)
            await asyncio.sleep(0.1)
            reads_per_pod[count] = sum(read) / count
            if controller == "endpointslice-controller":
                slices = await cluster.every(ENDPOINT_SLICES, labels="kubernetes.io/service-name!=kubernetes")
                assert sum(len(each["endpoints"]) for each in slices) == count

        play(story, nodes=0, options=Options(controllers=(controller, "serviceaccount-controller")))

    measure(FEW)
    measure(MANY)
    assert 0 < reads_per_pod[MANY] < 1.3 * reads_per_pod[FEW]


@pytest.mark.parametrize("resource", [PODS, CONFIG_MAPS], ids=lambda each: each.plural)
def test_a_namespace_that_waits_reads_little_and_still_ends_at_once(play, monkeypatch, resource) -> None:
    namespaces, list_objects = [], Client.list

    async def record(self, listed, namespace=None, **options):
        namespaces.append(namespace)
        return await list_objects(self, listed, namespace, **options)

    async def story(cluster) -> None:
        await cluster.apply(NAMESPACES, "team", None, None)
        await asyncio.sleep(1)
        spec = workload()["template"]["spec"] if resource is PODS else None
        await cluster.apply(resource, "held", spec, "team", metadata={"finalizers": ["example.com/hold"]})
        await cluster.client.delete(NAMESPACES, "team")
        await asyncio.sleep(150)
        assert 0 < namespaces.count("team") < 2 * 150
        await cluster.client.patch(resource, "held", {"metadata": {"finalizers": []}}, "team")
        await asyncio.sleep(2)
        assert await cluster.get(NAMESPACES, "team") is None

    monkeypatch.setattr(Client, "list", record)
    play(story)
