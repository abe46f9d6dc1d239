"""Registration, status and lease of a node with the real apiserver, on virtual time."""

import asyncio
from dataclasses import replace

import pytest

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.registry import LEASES, NODES
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.client.request_slots import RequestSlots
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.bootstrap import hooks as bootstrap
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.decisions.thresholds import parse_minimums
from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.components.kubelet.node.node_object import (
    NodeFindings,
    build_node_status,
    build_status_patch,
)
from k8sfromscratch.components.kubelet.node.registration import NodeReporter
from k8sfromscratch.core.containers.cgroup_tree import parse_reserved
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.node_failures import LEASE_S, RENEWALS, was_running
from k8sfromscratch.node_interfaces.cri.interface import Image, RuntimeReadiness, RuntimeUnavailable
from tests.support.cluster.kubelet.node_reporter import NO_NETWORK, READY, SETTINGS, Runtime, reported
from tests.support.faults.faulty_transport import FaultyTransport
from tests.support.faults.virtual import EPOCH, run_virtual


def ready(node: dict) -> dict:
    return next(c for c in node["status"]["conditions"] if c["type"] == "Ready")


def test_registration(tmp_path):
    async def story(client, runtime, env):
        node = await client.get(NODES, "n1")
        assert (
            node["metadata"]["labels"].items()
            >= {
                "zone": "a",
                "kubernetes.io/hostname": "n1",
                "kubernetes.io/os": "linux",
            }.items()
        )
        assert node["spec"]["taints"] == [{"key": "k", "effect": "NoSchedule"}]
        status = node["status"]
        assert status["addresses"] == [
            {"type": "InternalIP", "address": "10.0.0.1"},
            {"type": "Hostname", "address": "n1"},
        ]
        assert (status["nodeInfo"]["kubeletVersion"], status["nodeInfo"]["containerRuntimeVersion"]) == (
            KUBERNETES_VERSION,
            "containerd://1.6.20",
        )
        assert status["capacity"]["pods"] == "110"
        assert status["images"] == [
            {"names": ["b@sha256:2", "b:1"], "sizeBytes": 20},
            {"names": ["a:1"], "sizeBytes": 10},
        ]
        assert {c["type"] for c in status["conditions"]} == {"MemoryPressure", "DiskPressure", "PIDPressure", "Ready"}

    reported(story, tmp_path)


def test_the_lease_is_renewed_and_has_the_node_as_owner(tmp_path):
    async def story(client, runtime, env):
        await asyncio.sleep(60)
        lease = await client.get(LEASES, "n1", "kube-node-lease")
        node = await client.get(NODES, "n1")
        assert lease["metadata"]["ownerReferences"][0]["uid"] == node["metadata"]["uid"]
        assert (env.clock.now() - parse_time(lease["spec"]["renewTime"])).total_seconds() <= 10

    reported(story, tmp_path)


def test_a_node_that_is_registered_again_gets_a_lease_of_its_own(tmp_path):
    async def story(client, runtime, env):
        await asyncio.sleep(60)
        first = await client.get(NODES, "n1")
        await client.delete(NODES, "n1")
        # as the garbage collector does
        await client.delete(LEASES, "n1", "kube-node-lease")
        await asyncio.sleep(60)
        node, lease = await client.get(NODES, "n1"), await client.get(LEASES, "n1", "kube-node-lease")
        assert node["metadata"]["uid"] != first["metadata"]["uid"]
        assert lease["metadata"]["ownerReferences"][0]["uid"] == node["metadata"]["uid"]

    reported(story, tmp_path)


def test_the_node_is_ready_if_the_runtime_and_its_network_are(tmp_path):
    async def story(client, runtime, env):
        assert ready(await client.get(NODES, "n1"))["status"] == "True"
        runtime.answer = RuntimeReadiness(
            True, False, ("NetworkReady=false reason:NetworkPluginNotReady message:no CNI",)
        )
        await asyncio.sleep(11)
        condition = ready(await client.get(NODES, "n1"))
        assert (condition["status"], condition["reason"]) == ("False", "KubeletNotReady")
        assert condition["message"].startswith("container runtime network not ready: NetworkReady=false")
        runtime.answer = RuntimeUnavailable("Status: connection refused")
        await asyncio.sleep(2)
        assert "network not ready" in ready(await client.get(NODES, "n1"))["message"], "it is what it was for a while"
        await asyncio.sleep(31)
        assert "container runtime is down" in ready(await client.get(NODES, "n1"))["message"]
        runtime.answer = RuntimeReadiness(True, True)
        await asyncio.sleep(2)
        assert ready(await client.get(NODES, "n1"))["status"] == "True"

    reported(story, tmp_path)


def test_a_node_stays_ready_while_its_runtime_restarts(tmp_path):
    async def story(client, runtime, env):
        runtime.answer = RuntimeUnavailable("Status: connection refused")
        await asyncio.sleep(15)
        assert ready(await client.get(NODES, "n1"))["status"] == "True"
        runtime.answer = READY
        await asyncio.sleep(11)
        runtime.answer = RuntimeUnavailable("Status: connection refused")
        await asyncio.sleep(15)
        assert ready(await client.get(NODES, "n1"))["status"] == "True", "the time counts from its last answer"
        await asyncio.sleep(30)
        assert ready(await client.get(NODES, "n1"))["status"] == "False"

    reported(story, tmp_path)


def test_the_status_is_written_every_five_minutes_even_if_nothing_changed(tmp_path, monkeypatch):
    capacity = machine.read_capacity(tmp_path)
    monkeypatch.setattr(machine, "read_capacity", lambda root: capacity)

    async def story(client, runtime, env):
        await asyncio.sleep(200)
        first = await client.get(NODES, "n1")
        await asyncio.sleep(60)
        assert (await client.get(NODES, "n1"))["metadata"]["resourceVersion"] == first["metadata"]["resourceVersion"]
        await asyncio.sleep(60)
        beat = ready(await client.get(NODES, "n1"))
        assert parse_time(beat["lastHeartbeatTime"]) > parse_time(ready(first)["lastHeartbeatTime"])
        assert beat["lastTransitionTime"] == ready(first)["lastTransitionTime"]

    reported(story, tmp_path)


def test_conditions_of_others_are_kept_and_addresses_are_replaced(tmp_path):
    async def story(client, runtime, env):
        network = {"type": "NetworkUnavailable", "status": "False"}
        await client.patch(
            NODES, "n1", {"status": {"conditions": [network]}}, patch_type="strategic", subresource="status"
        )
        await asyncio.sleep(400)
        node = await client.get(NODES, "n1")
        assert "NetworkUnavailable" in {c["type"] for c in node["status"]["conditions"]}
        assert len(node["status"]["addresses"]) == 2

    reported(story, tmp_path)


def test_the_runtime_gets_the_pod_cidr(tmp_path):
    async def story(client, runtime, env):
        await client.patch(NODES, "n1", {"spec": {"podCIDR": "10.244.7.0/24", "podCIDRs": ["10.244.7.0/24"]}})
        await asyncio.sleep(30)
        assert runtime.pod_cidrs == ["10.244.7.0/24"]

    reported(story, tmp_path)


def test_a_deleted_node_is_registered_again_if_this_is_enabled(tmp_path):
    async def again(client, runtime, env):
        first = await client.get(NODES, "n1")
        await client.delete(NODES, "n1")
        await asyncio.sleep(20)
        assert (await client.get(NODES, "n1"))["metadata"]["uid"] != first["metadata"]["uid"]

    async def never(client, runtime, env):
        assert (await client.list(NODES))["items"] == []

    reported(again, tmp_path)
    reported(never, tmp_path, register=False)


def test_changed_default_labels_are_restored(tmp_path):
    async def story(client, runtime, env):
        await client.patch(NODES, "n1", {"metadata": {"labels": {"kubernetes.io/os": "none", "mine": "stays"}}})
        await asyncio.sleep(12)
        labels = (await client.get(NODES, "n1"))["metadata"]["labels"]
        assert (labels["kubernetes.io/os"], labels["mine"]) == ("linux", "stays")

    reported(story, tmp_path)


def test_pressure_and_reserved_resources():
    identity = machine.Identity("m", "s", "b", "6.1", "Debian", "amd64")
    capacity = machine.Capacity(4, 8 << 30, 50 << 20, 1000 << 20, 500 << 20, 1000, 900, 100, 10)
    settings = replace(
        SETTINGS,
        minimums=parse_minimums("memory.available<100Mi,nodefs.available<10%"),
        reserved=parse_reserved({"cpu": "100m", "memory": "1Gi"}, {"cpu": "0.4", "ephemeral-storage": "100Mi"}),
    )
    found = NodeFindings(identity, capacity, None, RuntimeReadiness(True, True), pressure=("MemoryPressure",))
    status = build_node_status(settings, found, None, EPOCH)
    assert {c["type"]: c["status"] for c in status["conditions"]} == {
        "MemoryPressure": "True",
        "DiskPressure": "False",
        "PIDPressure": "False",
        "Ready": "True",
    }
    assert (status["capacity"]["memory"], status["allocatable"]["memory"]) == (
        "8388608Ki",
        f"{(7 << 20) - (100 << 10)}Ki",
    )
    assert status["allocatable"]["ephemeral-storage"] == str(800 << 20)
    assert (status["capacity"]["cpu"], status["allocatable"]["cpu"]) == ("4", "3500m")
    assert status["nodeInfo"]["containerRuntimeVersion"] == "unknown://"
    moved = {**status, "addresses": [{"type": "InternalIP", "address": "10.0.0.9"}]}
    assert build_status_patch(status, moved)["status"]["addresses"][0] == {"$patch": "replace"}


def test_pressure_is_reported_at_once(tmp_path):
    async def story(client, runtime, env):
        runtime.reporter.set_pressure(("DiskPressure",))
        await asyncio.sleep(0.1)
        conditions = {c["type"]: c["status"] for c in (await client.get(NODES, "n1"))["status"]["conditions"]}
        assert (conditions["DiskPressure"], conditions["MemoryPressure"]) == ("True", "False")

    reported(story, tmp_path)


def test_a_new_node_becomes_ready_shortly_after_its_network(tmp_path):
    async def story(client, runtime, env):
        assert ready(await client.get(NODES, "n1"))["status"] == "False"
        runtime.answer = READY
        await asyncio.sleep(0.25)
        assert ready(await client.get(NODES, "n1"))["status"] == "True"

    reported(story, tmp_path, answer=NO_NETWORK)


@pytest.mark.parametrize(("driver", "renewals"), [("shared.k8sfromscratch.io", 10), ("other.example.com", 4)])
def test_the_writer_of_a_shared_volume_renews_its_lease_more_often(tmp_path, driver, renewals):
    async def main(env: Env) -> None:
        server = ApiServer(LocalStorage.memory(env), env, ApiServerOptions(hooks=bootstrap.HOOKS))
        await server.start()
        client = Client(DirectTransport(server.handle, LOOPBACK))
        reporter = asyncio.create_task(NodeReporter(client, env, Runtime(), SETTINGS, tmp_path).run())
        await asyncio.sleep(5)
        status = {"volumesInUse": [f"kubernetes.io/csi/{driver}^data"]}
        await client.patch(NODES, "n1", {"status": status}, subresource="status")
        await asyncio.sleep(20.5)
        seen = set()
        for _ in range(41):
            seen.add((await client.get(LEASES, "n1", "kube-node-lease"))["spec"]["renewTime"])
            await asyncio.sleep(1)
        assert len(seen) - 1 == renewals
        reporter.cancel()
        await asyncio.gather(reporter, return_exceptions=True)
        await server.stop()

    run_virtual(main)


def test_the_lease_is_renewed_despite_requests_that_hang(tmp_path):
    async def main(env: Env) -> None:
        server = ApiServer(LocalStorage.memory(env), env, ApiServerOptions(hooks=bootstrap.HOOKS))
        await server.start()
        network = FaultyTransport(DirectTransport(server.handle, LOOPBACK))
        reporter = asyncio.create_task(NodeReporter(Client(network), env, Runtime(), SETTINGS, tmp_path).run())
        await asyncio.sleep(5)
        network.fault = "hang"
        await asyncio.sleep(12)
        network.fault = None
        await asyncio.sleep(LEASE_S - 20)
        lease = await Client(network.inner).get(LEASES, "n1", "kube-node-lease")
        assert (env.clock.now() - parse_time(lease["spec"]["renewTime"])).total_seconds() <= LEASE_S / RENEWALS + 1
        reporter.cancel()
        await asyncio.gather(reporter, return_exceptions=True)
        await server.stop()

    run_virtual(main)


def test_changes_of_the_node_are_recorded_as_events(tmp_path) -> None:
    async def story(client: Client, runtime: Runtime, env: Env) -> None:
        async def take_events() -> list[str]:
            await asyncio.sleep(30)
            events, runtime.events = runtime.events, []
            return events

        assert await take_events() == ["NodeHasSufficientMemory", "NodeHasNoDiskPressure", "NodeHasSufficientPID"]
        runtime.answer = READY
        assert await take_events() == ["NodeReady"]
        runtime.reporter.set_pressure(("DiskPressure",))
        await client.patch(NODES, "n1", {"spec": {"unschedulable": True}})
        assert await take_events() == ["NodeHasDiskPressure", "NodeNotSchedulable"]
        await client.patch(NODES, "n1", {"status": {"nodeInfo": {"bootID": "earlier"}}}, subresource="status")
        assert await take_events() == ["Rebooted"]
        runtime.answer = NO_NETWORK
        assert await take_events() == ["NodeNotReady"]

    reported(story, tmp_path, answer=NO_NETWORK)


def test_the_lease_does_not_wait_for_the_slots_of_other_requests(tmp_path):
    class TakenSlots(RequestSlots):
        async def __aenter__(self) -> None:
            await asyncio.Event().wait()

    async def main(env: Env) -> None:
        server = ApiServer(LocalStorage.memory(env), env, ApiServerOptions(hooks=bootstrap.HOOKS))
        await server.start()
        transport = DirectTransport(server.handle, LOOPBACK)
        busy = Client(transport, slots=TakenSlots())
        reporter = asyncio.create_task(NodeReporter(busy, env, Runtime(), SETTINGS, tmp_path).run())
        await asyncio.sleep(LEASE_S)
        lease = await Client(transport).get(LEASES, "n1", "kube-node-lease")
        assert (env.clock.now() - parse_time(lease["spec"]["renewTime"])).total_seconds() <= LEASE_S / RENEWALS + 1
        reporter.cancel()
        await asyncio.gather(reporter, return_exceptions=True)
        await server.stop()

    run_virtual(main)


def test_a_status_that_the_apiserver_stores_in_another_form_is_not_written_again(tmp_path, monkeypatch):
    async def no_images() -> list[Image]:
        return []

    async def story(client, runtime, env):
        runtime.images = no_images
        await asyncio.sleep(30)
        before = await client.get(NODES, "n1")
        assert before["status"]["capacity"]["memory"] == "2Gi"
        await asyncio.sleep(120)
        assert await client.get(NODES, "n1") == before
        await client.patch(NODES, "n1", {"status": {"capacity": {"memory": "1Gi"}}}, subresource="status")
        await asyncio.sleep(30)
        assert (await client.get(NODES, "n1"))["status"]["capacity"]["memory"] == "2Gi"

    capacity = replace(machine.read_capacity(tmp_path), memory_bytes=2 << 30)
    monkeypatch.setattr(machine, "read_capacity", lambda root: capacity)
    reported(story, tmp_path)


def test_the_lease_announces_a_shutdown_and_keeps_the_announcement(tmp_path):
    async def story(client, runtime, env):
        assert was_running(await client.get(LEASES, "n1", "kube-node-lease"))
        await runtime.reporter.announce_shutdown()
        for pause_s in (0, 2 * LEASE_S / RENEWALS):
            await asyncio.sleep(pause_s)
            assert not was_running(await client.get(LEASES, "n1", "kube-node-lease"))

    reported(story, tmp_path)
