"""Peers report a silent node, and the controllers replace the pods that are safe to run twice."""

import asyncio

import pytest

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import is_deleting
from k8sfromscratch.api.registry import (
    DEPLOYMENTS,
    JOBS,
    LEASE_NAMESPACE,
    LEASES,
    NODES,
    PODS,
    REPLICA_SETS,
    STATEFUL_SETS,
)
from k8sfromscratch.core.node_failures import MACHINE_STATE, RUNNING, STOPPING, SUSPECTS, is_agreed_unreachable
from tests.support.cluster.controller_manager.fixtures import select_controllers, workload

OPTIONS = select_controllers(
    "deployment", "replicaset", "statefulset", "job", "nodelifecycle", "taint-eviction-controller", "podgc"
)
TOLERATION = {
    "key": "node.kubernetes.io/unreachable",
    "operator": "Exists",
    "effect": "NoExecute",
    "tolerationSeconds": 300,
}
NO_SCHEDULE = {"key": TOLERATION["key"], "operator": "Exists", "effect": "NoSchedule"}


async def begin(cluster, state=RUNNING, **workloads):
    """Starts one pod of each workload on n1-1."""
    await asyncio.sleep(1)
    if state:
        await cluster.client.patch(
            LEASES, "n1-1", {"metadata": {"annotations": {MACHINE_STATE: state}}}, LEASE_NAMESPACE
        )
    for name, (resource, spec) in workloads.items():
        await cluster.apply(resource, name, spec)
    await asyncio.sleep(21)


def on_n1(app, **fields):
    selector = {"nodeSelector": {"kubernetes.io/hostname": "n1-1"}}
    return workload(1, app=app, pod_spec=selector | fields.pop("pod_spec", {}), **fields)


async def report(cluster, suspect, *witnesses):
    for witness in witnesses:
        await cluster.client.patch(NODES, witness, {"metadata": {"annotations": {SUSPECTS: suspect}}})


async def list_evicted(cluster):
    return {pod["metadata"]["name"].partition("-")[0] for pod in await cluster.every(PODS) if is_deleting(pod)}


def test_only_pods_that_are_safe_to_run_twice_leave_at_once(play):
    async def story(cluster):
        job = {"template": on_n1("job", pod_spec={"restartPolicy": "Never"})["template"]}
        job["template"]["metadata"]["annotations"] = {"k8sfromscratch.io/simulated-run-s": "never"}
        await begin(
            cluster,
            web=(DEPLOYMENTS, on_n1("web", pod_spec={"volumes": [{"name": "v", "emptyDir": {}}]})),
            recreate=(DEPLOYMENTS, on_n1("recreate", strategy={"type": "Recreate"})),
            nfs=(
                DEPLOYMENTS,
                on_n1("nfs", pod_spec={"volumes": [{"name": "v", "nfs": {"server": "nas", "path": "/"}}]}),
            ),
            host=(DEPLOYMENTS, on_n1("host", pod_spec={"volumes": [{"name": "v", "hostPath": {"path": "/data"}}]})),
            patient=(DEPLOYMENTS, on_n1("patient", pod_spec={"tolerations": [TOLERATION]})),
            pinned=(DEPLOYMENTS, on_n1("pinned", pod_spec={"nodeName": "n1-1"})),
            returning=(DEPLOYMENTS, on_n1("returning", pod_spec={"tolerations": [NO_SCHEDULE]})),
            replicas=(REPLICA_SETS, on_n1("replicas")),
            db=(STATEFUL_SETS, on_n1("db")),
            job=(JOBS, job),
            bare=(PODS, on_n1("bare")["template"]["spec"]),
        )
        cluster.power_off("n1")
        await asyncio.sleep(3)
        await report(cluster, "n1-1", "n2-1", "n3-1")
        await asyncio.sleep(10)
        assert "n2-1, n3-1" in condition_of(await cluster.get(NODES, "n1-1"), "Ready")["message"]
        assert await list_evicted(cluster) == {"web"}
        await asyncio.sleep(280)
        assert await list_evicted(cluster) == {"web"}
        await asyncio.sleep(30)
        assert await list_evicted(cluster) == {
            "web",
            "recreate",
            "nfs",
            "host",
            "patient",
            "pinned",
            "returning",
            "replicas",
            "db",
            "job",
            "bare",
        }

    play(story, nodes=3, options=OPTIONS)


@pytest.mark.parametrize(
    ("state", "witnesses", "renews_for_s"),
    [
        pytest.param(RUNNING, [], 0, id="only the kubelet has stopped"),
        pytest.param(RUNNING, ["n2-1"], 0, id="one broken link"),
        pytest.param(RUNNING, ["n2-1", "n1-1"], 0, id="a node is not its own witness"),
        pytest.param(RUNNING, ["n2-1", "n3-1"], 20, id="a firewall drops pings, and the kubelet stops later"),
        pytest.param(STOPPING, ["n2-1", "n3-1"], 0, id="a shutdown"),
        pytest.param("", ["n2-1", "n3-1"], 0, id="another kubelet"),
    ],
)
def test_weaker_evidence_keeps_upstreams_times(play, state, witnesses, renews_for_s):
    async def story(cluster):
        await begin(cluster, state, web=(DEPLOYMENTS, on_n1("web")))
        await report(cluster, "n1-1", *witnesses)
        await asyncio.sleep(renews_for_s)
        cluster.power_off("n1")
        await asyncio.sleep(39)
        assert condition_of(await cluster.get(NODES, "n1-1"), "Ready")["status"] == "True"
        await asyncio.sleep(60)
        assert condition_of(await cluster.get(NODES, "n1-1"), "Ready")["reason"] == "NodeStatusUnknown"
        assert not await list_evicted(cluster)

    play(story, nodes=3, options=OPTIONS)


def test_a_machine_that_dies_after_its_kubelet_loses_its_pods_then(play):
    async def story(cluster):
        await begin(cluster, web=(DEPLOYMENTS, on_n1("web")))
        cluster.power_off("n1")
        await asyncio.sleep(70)
        await report(cluster, "n1-1", "n2-1", "n3-1")
        await asyncio.sleep(1)
        assert await list_evicted(cluster) == {"web"}
        cluster.power_on("n1")
        await asyncio.sleep(15)
        assert not is_agreed_unreachable(await cluster.get(NODES, "n1-1"))

    play(story, nodes=3, options=OPTIONS)


def test_the_limits_on_evictions_apply_if_many_nodes_vanish(play):
    async def story(cluster):
        await begin(cluster, web=(DEPLOYMENTS, on_n1("web")))
        for name in ("n4", "n5", "n6"):
            cluster.power_off(name)
        await asyncio.sleep(70)
        cluster.power_off("n1")
        await report(cluster, "n1-1", "n2-1", "n3-1")
        await asyncio.sleep(60)
        assert is_agreed_unreachable(await cluster.get(NODES, "n1-1"))
        assert not await list_evicted(cluster)

    play(story, nodes=6, options=OPTIONS)


def test_a_fence_releases_the_pod_of_a_stateful_set_at_once(play):
    async def story(cluster):
        await begin(cluster, db=(STATEFUL_SETS, on_n1("db")))
        earlier = (await cluster.get(PODS, "db-0"))["metadata"]["uid"]
        cluster.power_off("n1")
        await report(cluster, "n1-1", "n2-1", "n3-1")
        await asyncio.sleep(25)
        taints = (await cluster.get(NODES, "n1-1"))["spec"]["taints"]
        fence = {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}
        await cluster.client.patch(NODES, "n1-1", {"spec": {"taints": [*taints, fence]}})
        await asyncio.sleep(1)
        assert earlier not in [pod["metadata"]["uid"] for pod in await cluster.every(PODS)]

    play(story, nodes=3, options=OPTIONS)


@pytest.mark.parametrize(("lease_s", "is_agreed"), [(16, True), (40, False)])
def test_a_short_lease_is_missed_sooner(play, lease_s, is_agreed):
    async def story(cluster):
        await begin(cluster)
        cluster.power_off("n1")
        spec = {"leaseDurationSeconds": lease_s, "renewTime": "2030-01-01T00:00:00.000000Z"}
        await cluster.client.patch(LEASES, "n1-1", {"spec": spec}, LEASE_NAMESPACE)
        await asyncio.sleep(2)
        await report(cluster, "n1-1", "n2-1", "n3-1")
        await asyncio.sleep(3.5)
        assert not is_agreed_unreachable(await cluster.get(NODES, "n1-1"))
        await asyncio.sleep(1.5)
        assert is_agreed_unreachable(await cluster.get(NODES, "n1-1")) == is_agreed

    play(story, nodes=3, options=OPTIONS)
