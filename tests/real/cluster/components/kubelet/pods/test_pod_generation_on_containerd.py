"""The generation of a pod counts the changes of its spec, and its status names the generation that the kubelet knows."""

from k8sfromscratch.api.registry import PODS


async def patch(cluster, body):
    return (await cluster.client.patch(PODS, "web", body, "default", patch_type="strategic"))["metadata"]["generation"]


def observes(generation):
    return lambda status: status.get("observedGeneration") == generation


def test_each_change_of_the_spec_increases_the_generation(run_story):
    async def story(cluster):
        created = await cluster.create("web", metadata={"generation": 100}, terminationGracePeriodSeconds=5)
        assert created["metadata"]["generation"] == 1
        await cluster.pod_where("web", observes(1))
        toleration = {"key": "example.com/a", "operator": "Exists", "effect": "NoSchedule"}
        changes = ({"activeDeadlineSeconds": 4000}, {"activeDeadlineSeconds": 3000}, {"tolerations": [toleration]})
        for number, spec in enumerate(changes, 2):
            assert await patch(cluster, {"spec": spec}) == number
            await cluster.pod_where("web", observes(number))
        assert await patch(cluster, {"metadata": {"labels": {"a": "b"}}}) == 4
        assert (await cluster.client.delete(PODS, "web", "default"))["metadata"]["generation"] == 5
        await cluster.gone("web")

    run_story(story)


def test_the_kubelet_keeps_up_with_hundreds_of_changes(run_story):
    async def story(cluster):
        await cluster.create("web")
        await cluster.running("web")
        for number in range(2, 502):
            assert await patch(cluster, {"spec": {"activeDeadlineSeconds": 10_000 - number}}) == number
        pod = await cluster.pod_where("web", observes(501))
        assert pod["status"]["containerStatuses"][0]["restartCount"] == 0

    run_story(story)
