"""Exclusive processors and memory of real containers, with processor 0 and some memory for the system."""

import json

import pytest

from k8sfromscratch.api.registry import PODS
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.components.kubelet.node_resources.cpu_manager import CPU_STATE
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_checkpoint import encode_cpu_state
from k8sfromscratch.components.kubelet.node_resources.settings import ManagerSettings
from k8sfromscratch.components.kubelet.pods import node_workers
from k8sfromscratch.core.node_resources.cpu_lists import format_cpu_list
from k8sfromscratch.linux.cpu_topology import read_usable_cpus
from tests.support.cluster.kubelet.device_plugins_on_containerd import call_pod_resources

ALL = read_usable_cpus()
MIB = 1 << 20
SETTINGS = ManagerSettings(
    is_cpu_static=True,
    reserved_cpus="0",
    is_memory_static=True,
    reserved_memory={0: {"memory": 64 * MIB}},
    topology_policy="restricted",
)


def requesting(cpus):
    amounts = {"cpu": str(cpus), "memory": "32Mi"}
    return {"name": "app", "resources": {"requests": amounts, "limits": amounts}}


async def runs_on(cluster, name, cpus):
    """Waits until the container uses these processors."""

    async def look():
        status = await cluster.exec(name, "cat", "/proc/1/status")
        return f"Cpus_allowed_list:\t{format_cpu_list(cpus)}\n" in status

    await cluster.until(look)


async def has_shared(cluster, cpus):
    """Returns whether containers without exclusive processors can use these."""
    return json.loads((cluster.options.root / CPU_STATE).read_text())["defaultCpuSet"] == format_cpu_list(cpus)


async def read_resources(cluster, name):
    """Returns the processors and the memory that the API for monitoring agents reports."""
    answer = await call_pod_resources(cluster, "Get", "GetPodResources", pod_name=name, pod_namespace="default")
    (container,) = answer.pod_resources.containers
    return set(container.cpu_ids), [(memory.memory_type, memory.size) for memory in container.memory]


@pytest.mark.skipif(len(ALL) < 2 or 0 not in ALL, reason="needs two processors")
def test_exclusive_processors(run_story, monkeypatch):
    monkeypatch.setattr(node_workers, "HOUSEKEEPING_S", 1)

    async def story(cluster):
        await cluster.create("shared")
        await cluster.running("shared")
        await runs_on(cluster, "shared", ALL)
        own = ALL - {0}
        await cluster.create("own", requesting(len(own)))
        pod = await cluster.running("own")
        await runs_on(cluster, "own", own)
        await runs_on(cluster, "shared", {0})
        state = json.loads((cluster.options.root / CPU_STATE).read_text())
        assert state["defaultCpuSet"] == "0"
        assert state["entries"] == {pod["metadata"]["uid"]: {"app": format_cpu_list(own)}}
        assert await read_resources(cluster, "own") == (own, [("memory", 32 * MIB)])
        assert await read_resources(cluster, "shared") == (set(), [])
        listed = await call_pod_resources(cluster, "GetAllocatableResources", "AllocatableResources")
        assert set(listed.cpu_ids) == own
        assert listed.memory[0].topology.nodes[0].ID == 0

        await cluster.create("more", requesting(1))
        status = (await cluster.ended("more", "Failed"))["status"]
        assert (status["reason"], status["message"]) == (
            "TopologyAffinityError",
            "Pod was rejected: Resources cannot be allocated with Topology locality",
        )

        await cluster.stop_kubelet()
        await cluster.start_kubelet()
        await cluster.create("late")
        await cluster.running("late")
        await runs_on(cluster, "late", {0})
        await runs_on(cluster, "own", own)
        await cluster.client.delete(PODS, "own", "default")
        await runs_on(cluster, "late", ALL)
        await runs_on(cluster, "shared", ALL)

        await cluster.stop_kubelet()
        deleted = {("deleted-while-the-kubelet-was-down", "app"): own}
        (cluster.options.root / CPU_STATE).write_bytes(encode_cpu_state(frozenset({0}), deleted))
        await cluster.start_kubelet()
        await cluster.until(lambda: has_shared(cluster, ALL))
        await runs_on(cluster, "late", ALL)

    run_story(story, managers=SETTINGS, node={"reserved": {"memory": 64 * MIB}})


def test_another_policy_needs_a_new_state_file(run_story):
    async def story(cluster):
        await cluster.stop_kubelet()
        file = cluster.options.root / CPU_STATE
        file.write_text('{"policyName":"static","defaultCpuSet":"0"}')
        await cluster.start_kubelet()
        with pytest.raises(StartError) as caught:
            await cluster.until(cluster.runtime.list_sandboxes)
        assert str(caught.value) == (
            'could not restore state from checkpoint: configured policy "none" differs from state checkpoint policy'
            f' "static", please drain this node and delete the CPU manager checkpoint file "{file}" before restarting'
            " Kubelet"
        )
        file.unlink()
        await cluster.start_kubelet()

    run_story(story)
