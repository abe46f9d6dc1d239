"""In-place resize of real containers: `pods/resize` changes their cgroups without a restart."""

from pathlib import Path

from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.components.kubelet.node.pod_groups import locate_pod_group
from k8sfromscratch.linux.cgroups import list_hierarchies

MIB = 1 << 20


async def resize(cluster, name, resources, container="app"):
    patch = {"spec": {"containers": [{"name": container, "resources": resources}]}}
    return await cluster.client.patch(PODS, name, patch, "default", patch_type="strategic", subresource="resize")


def read_cgroup(pod, *names):
    """Returns the first of these files in the cgroup of the pod's container.

    Their names depend on the cgroup version.
    """
    container = pod["status"]["containerStatuses"][0]["containerID"].rpartition("/")[2]
    group = f"{locate_pod_group(pod)[1:]}/{container}"
    for path in (Path(hierarchy) / group / name for hierarchy in list_hierarchies() for name in names):
        if path.exists():
            return path.read_text().split()[0]
    raise AssertionError(f"{group} has none of {names}")


def has_resources(resources):
    def test(status):
        (app,) = status["containerStatuses"]
        return app.get("resources") == resources and not any("Resize" in c["type"] for c in status["conditions"])

    return test


def test_a_running_container_gets_new_limits(run_story):
    async def story(cluster):
        small = {"requests": {"cpu": "100m", "memory": "32Mi"}, "limits": {"cpu": "200m", "memory": "64Mi"}}
        large = {"requests": {"cpu": "300m", "memory": "48Mi"}, "limits": {"cpu": "500m", "memory": "128Mi"}}
        await cluster.create("web", {"name": "app", "resources": small})
        before = await cluster.running("web")
        assert before["status"]["containerStatuses"][0]["allocatedResources"] == small["requests"]
        await resize(cluster, "web", large)
        after = await cluster.pod_where("web", has_resources(large))
        (old,), (new,) = (pod["status"]["containerStatuses"] for pod in (before, after))
        assert (new["containerID"], new["restartCount"]) == (old["containerID"], 0)
        assert new["allocatedResources"] == large["requests"]
        assert int(read_cgroup(after, "memory.limit_in_bytes", "memory.max")) == 128 * MIB
        assert int(read_cgroup(after, "cpu.cfs_quota_us", "cpu.max")) == 50_000
        assert "ResizeCompleted" in {reason for reason, _ in await cluster.events("web")} or await cluster.event(
            "web", "ResizeCompleted"
        )
        # Smaller again, with a kubelet that restarts in the meantime.
        await cluster.stop_kubelet()
        await resize(cluster, "web", small)
        await cluster.start_kubelet()
        after = await cluster.pod_where("web", has_resources(small))
        assert after["status"]["containerStatuses"][0]["containerID"] == old["containerID"]
        assert int(read_cgroup(after, "memory.limit_in_bytes", "memory.max")) == 64 * MIB

    run_story(story)


def test_a_container_restarts_if_its_policy_requires_it(run_story):
    async def story(cluster):
        policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
        await cluster.create(
            "web", {"name": "app", "resources": {"limits": {"memory": "64Mi"}}, "resizePolicy": policy}
        )
        await cluster.running("web")
        await resize(cluster, "web", {"requests": {"memory": "64Mi"}, "limits": {"memory": "96Mi"}})
        pod = await cluster.pod_where("web", lambda s: s["containerStatuses"][0]["restartCount"] == 1)
        pod = await cluster.running("web")
        assert int(read_cgroup(pod, "memory.limit_in_bytes", "memory.max")) == 96 * MIB
        assert await cluster.event("web", "Killing") == "Container app resize requires restart"

    run_story(story)


def test_a_resize_waits_until_the_node_has_room(run_story):
    async def story(cluster):
        node = await cluster.client.get(NODES, "n1")
        cpus = int(node["status"]["allocatable"]["cpu"])
        half = {"requests": {"cpu": f"{cpus * 400}m"}}
        for name in ("a", "b"):
            await cluster.create(name, {"name": "app", "resources": half})
            await cluster.running(name)
        await resize(cluster, "a", {"requests": {"cpu": f"{cpus * 800}m"}})
        pod = await cluster.pod_where("a", lambda s: any(c["type"] == "PodResizePending" for c in s["conditions"]))
        condition = next(c for c in pod["status"]["conditions"] if c["type"] == "PodResizePending")
        assert condition["reason"] == "Deferred"
        assert condition["message"].startswith("Node didn't have enough resource: cpu")
        assert pod["status"]["containerStatuses"][0]["allocatedResources"] == half["requests"]
        await cluster.event("a", "ResizeDeferred")
        await cluster.client.delete(PODS, "b", "default")
        await cluster.pod_where("a", lambda s: not any("Resize" in c["type"] for c in s["conditions"]))
        (app,) = (await cluster.pod("a"))["status"]["containerStatuses"]
        assert app["restartCount"] == 0 and app["allocatedResources"] != half["requests"]

    run_story(story)


def test_memory_below_the_current_usage_is_not_applied(run_story):
    async def story(cluster):
        uses = "x=$(head -c 40000000 /dev/zero | tr '\\0' x); echo full; trap 'exit 0' TERM; sleep 1000 & wait"
        resources = {"requests": {"memory": "8Mi"}, "limits": {"memory": "256Mi"}}
        await cluster.create("web", {"name": "app", "command": ["sh", "-c", uses], "resources": resources})
        await cluster.running("web")
        await cluster.logged("web", "full\n")
        await resize(cluster, "web", {"requests": {"memory": "8Mi"}, "limits": {"memory": "16Mi"}})
        pod = await cluster.pod_where("web", lambda s: any(c.get("reason") == "Error" for c in s["conditions"]))
        condition = next(c for c in pod["status"]["conditions"] if c["type"] == "PodResizeInProgress")
        assert "below current usage" in condition["message"]
        (app,) = pod["status"]["containerStatuses"]
        assert (app["restartCount"], app["resources"]["limits"]) == (0, {"memory": "256Mi"})

    run_story(story)


def test_a_pod_is_resized_as_a_whole(run_story):
    async def story(cluster):
        def limits(cpu, memory):
            return {"requests": {"cpu": "100m", "memory": "32Mi"}, "limits": {"cpu": cpu, "memory": memory}}

        def read_limits(pod, container_id=""):
            group = Path(locate_pod_group(pod)[1:], container_id)
            names = ("cpu.cfs_quota_us", "cpu.max", "memory.limit_in_bytes", "memory.max")
            paths = [Path(hierarchy) / group / name for name in names for hierarchy in list_hierarchies()]
            return [int(path.read_text().split()[0]) for path in paths if path.exists()]

        inner = {"name": "app", "resources": {"requests": {"cpu": "100m"}, "limits": {"cpu": "200m"}}}
        await cluster.create("web", inner, {"name": "heir"}, resources=limits("200m", "64Mi"))
        pod = await cluster.running("web")
        assert read_limits(pod) == [20_000, 64 * MIB]
        for wanted, cpu, quota in ((limits("500m", "128Mi"), "500m", 50_000), (limits("200m", "96Mi"), "200m", 20_000)):
            container = {"name": "app", "resources": {"limits": {"cpu": cpu}}}
            patch = {"spec": {"resources": wanted, "containers": [container]}}
            await cluster.client.patch(PODS, "web", patch, "default", patch_type="strategic", subresource="resize")
            pod = await cluster.pod_where(
                "web",
                lambda s, wanted=wanted: (
                    s.get("resources") == wanted and not any("Resize" in c["type"] for c in s["conditions"])
                ),
            )
            await cluster.until(lambda pod=pod, quota=quota: is_equal(read_limits(pod)[0], quota))
            heir = pod["status"]["containerStatuses"][1]["containerID"].partition("://")[2]
            assert read_limits(pod, heir)[0] == quota
        assert read_limits(pod) == read_limits(pod, heir) == [20_000, 96 * MIB]
        assert pod["status"]["containerStatuses"][0]["restartCount"] == 0

    async def is_equal(value, expected):
        return value == expected

    run_story(story)


def test_only_a_new_limit_of_the_pod_restarts_the_containers_that_ask_for_it(run_story):
    async def story(cluster):
        async def resize(request, limit, restarts):
            wanted = {"requests": {"memory": request}, "limits": {"memory": limit}}
            await cluster.client.patch(PODS, "web", {"spec": {"resources": wanted}}, "default", subresource="resize")
            await cluster.pod_where(
                "web",
                lambda s: (
                    s.get("resources") == wanted
                    and not any("Resize" in c["type"] for c in s["conditions"])
                    and [(c["restartCount"], c["ready"]) for c in s["containerStatuses"]]
                    == [(restarts, True), (0, True)]
                ),
            )

        java = {"name": "java", "resizePolicy": [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]}
        resources = {"requests": {"memory": "32Mi"}, "limits": {"memory": "64Mi"}}
        await cluster.create("web", java, {"name": "other"}, resources=resources)
        await cluster.running("web")
        await resize("48Mi", "64Mi", restarts=0)
        await resize("48Mi", "96Mi", restarts=1)

    run_story(story)


def test_each_of_six_containers_gets_its_own_resources(run_story):
    """One request raises, lowers and keeps limits. Another only writes the same amounts differently."""

    async def story(cluster):
        def limit(memory):
            return {"requests": {"memory": "16Mi"}, "limits": {"memory": memory}}

        def has_limits(limits):
            return lambda s: (
                [c["resources"]["limits"]["memory"] for c in s["containerStatuses"]] == limits
                and not any("Resize" in c["type"] for c in s["conditions"])
            )

        names = [f"c{number}" for number in range(6)]
        after = ["64Mi", "32Mi", "24Mi", "32Mi", "48Mi", "32Mi"]
        await cluster.create("web", *({"name": name, "resources": limit("32Mi")} for name in names))
        ids = [c["containerID"] for c in (await cluster.running("web"))["status"]["containerStatuses"]]
        for limits, sent in ((after, after), (after, [f"{int(value[:-2]) * 1024}Ki" for value in after])):
            containers = [{"name": n, "resources": limit(memory)} for n, memory in zip(names, sent, strict=True)]
            patch = {"spec": {"containers": containers}}
            await cluster.client.patch(PODS, "web", patch, "default", patch_type="strategic", subresource="resize")
            pod = await cluster.pod_where("web", has_limits(limits))
            statuses = pod["status"]["containerStatuses"]
            assert [(c["containerID"], c["restartCount"]) for c in statuses] == [(i, 0) for i in ids]

    run_story(story)
