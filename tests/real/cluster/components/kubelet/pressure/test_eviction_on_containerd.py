"""Evictions on a real node. Thresholds near the capacity create the pressure, not real usage."""

from dataclasses import replace

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.registry import EVENTS, NODES
from k8sfromscratch.components.kubelet.decisions.thresholds import build_thresholds
from k8sfromscratch.components.kubelet.images.decisions.garbage import GarbageLimits
from k8sfromscratch.components.kubelet.pressure import eviction
from k8sfromscratch.components.kubelet.pressure.eviction import EvictionSettings
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, make_layer, write_archive
from tests.support.cluster.kubelet.fixtures import FOREVER
from tests.support.runtimes.image_registry import serve_image
from tests.support.runtimes.private_containerd import BUSYBOX

USE_MEMORY = "dd if=/dev/zero of=/dev/shm/file bs=1M count=40 2>/dev/null; echo ready; " + FOREVER


def requests(**amounts: str) -> dict:
    return {"name": "app", "resources": {"requests": amounts}}


def test_memory_pressure_evicts_pods_in_order(run_story):
    settings = EvictionSettings(build_thresholds("memory.available<99.9%"), check_s=1)

    async def story(made):
        await made.create("modest", requests(memory="100Mi"))
        await made.create("greedy", {**requests(memory="1Mi"), "command": ["sh", "-c", USE_MEMORY]})
        await made.running("modest")
        await made.logged("greedy", "ready\n")
        await made.stop_kubelet()
        made.options = replace(made.options, eviction=settings)
        await made.start_kubelet()
        status = (await made.ended("greedy", "Failed"))["status"]
        assert status["reason"] == "Evicted"
        assert status["message"].startswith("The node was low on resource: memory. Threshold quantity: ")
        assert "request is 1Mi, has larger consumption of memory" in status["message"]
        assert any(c["type"] == "DisruptionTarget" and c["status"] == "True" for c in status["conditions"])

        async def reports_pressure() -> bool:
            return is_condition_true(await made.client.get(NODES, "n1"), "MemoryPressure")

        await made.until(reports_pressure)
        await made.event_with("n1", "EvictionThresholdMet", "Attempting to reclaim memory")
        await made.ended("modest", "Failed")
        await made.event_with("modest", "Evicted", "The node was low on resource: memory")
        events = (await made.client.list(EVENTS, "default"))["items"]
        evicted = {
            int(e["metadata"]["resourceVersion"]): e["involvedObject"]["name"]
            for e in events
            if e["reason"] == "Evicted"
        }
        assert [evicted[version] for version in sorted(evicted)] == ["greedy", "modest"]
        await made.create("late")
        late = await made.ended("late", "Failed")
        assert late["status"]["message"] == "Pod was rejected: The node had condition: [MemoryPressure]. "

    run_story(story)


def test_a_pod_is_evicted_near_the_limit_of_all_pods(run_story, monkeypatch):
    """Other tests share the group of all pods, so its limit only appears to be low."""

    async def story(made):
        await made.create("greedy")
        await made.running("greedy")
        monkeypatch.setattr(eviction, "read_memory_limit", lambda group: 4096)
        status = (await made.ended("greedy", "Failed"))["status"]
        assert status["message"].startswith("The node was low on resource: memory. Threshold quantity: 1Mi, ")

    run_story(story, eviction=EvictionSettings(build_thresholds("memory.available<1Mi"), check_s=0.3))


def test_a_full_disk_first_costs_unused_images(run_story, containerd, tmp_path):
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree" / "file").write_text("unused")
    layer = make_layer(tmp_path / "tree", tmp_path / "layer.tar.gz")
    write_archive(tmp_path / "unused.tar", "unused", [layer], ImageConfig())
    containerd.pin_image(BUSYBOX)

    async def story(made):
        async with serve_image(tmp_path / "unused.tar") as address:
            await made.runtime.pull_image(f"{address}/unused:1")

        async def is_deleted() -> bool:
            return await made.runtime.image(f"{address}/unused:1") is None

        await made.until(is_deleted)
        kept = {tag for image in await made.runtime.images() for tag in image.tags}
        assert kept >= {BUSYBOX, "registry.k8s.io/pause:3.10"}

    run_story(
        story,
        eviction=EvictionSettings(build_thresholds("imagefs.available<99.9%"), check_s=0.5),
        image_limits=GarbageLimits(age_min_s=0),
        image_endpoint=containerd.endpoint,
    )


def test_a_pod_that_exceeds_its_volume_limit_is_evicted(run_story):
    async def story(made):
        volume = {"name": "data", "emptyDir": {"sizeLimit": "1Mi"}}
        mount = [{"name": "data", "mountPath": "/data"}]
        fill = "dd if=/dev/zero of=/data/file bs=1M count={}; " + FOREVER
        await made.create("small", {"name": "app", "volumeMounts": mount}, volumes=[volume])
        await made.create(
            "large",
            {"name": "app", "volumeMounts": mount, "command": ["sh", "-c", fill.format(2)]},
            volumes=[volume],
        )
        large = await made.ended("large", "Failed")
        assert large["status"]["message"] == 'Usage of EmptyDir volume "data" exceeds the limit "1Mi". '
        assert (await made.pod("small"))["status"].get("reason") != "Evicted"

    run_story(story, eviction=EvictionSettings(check_s=0.3, limits_check_s=0.3))
