"""Workload controllers with the real apiserver: typical actions of users and their results."""

import asyncio
from collections import Counter

import pytest

from k8sfromscratch.api.registry import (
    CRON_JOBS,
    DEPLOYMENTS,
    EVENTS,
    JOBS,
    NODES,
    PODS,
)
from tests.support.cluster.controller_manager.fixtures import select_controllers
from tests.support.cluster.controller_manager.workload_controllers import CONTROLLERS, rolled_out


def test_a_deleted_pod_is_replaced_and_a_relabeled_one_is_released(play, make_workload):
    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(2))
        await cluster.until(lambda: rolled_out(cluster))
        first, second = sorted(p["metadata"]["name"] for p in await cluster.every(PODS))
        await cluster.client.delete(PODS, first, "default")
        await cluster.client.patch(PODS, second, {"metadata": {"labels": {"app": "debug"}}}, "default")
        await cluster.until(lambda: two_new(cluster, {first, second}))
        released = await cluster.get(PODS, second)
        assert not released["metadata"].get("ownerReferences"), "it is nobody's now, and stays"

    async def two_new(cluster, before):
        names = {p["metadata"]["name"] for p in await cluster.ready_pods()}
        return len(names) == 2 and not names & before

    play(story, options=CONTROLLERS)


def test_a_rollout_without_progress_is_reported_at_its_deadline(play, make_workload):
    async def story(cluster):
        await cluster.apply(
            DEPLOYMENTS, "web", make_workload(1, progressDeadlineSeconds=30, pod_spec={"nodeSelector": {"no": "such"}})
        )
        await cluster.until(lambda: timed_out(cluster), timeout_s=40)

    async def timed_out(cluster):
        conditions = (await cluster.get(DEPLOYMENTS, "web")).get("status", {}).get("conditions", ())
        return [c for c in conditions if c.get("reason") == "ProgressDeadlineExceeded"]

    play(story, options=CONTROLLERS)


def test_a_job_completes_and_is_deleted(play, make_workload):
    async def story(cluster):
        template = {
            "metadata": {"annotations": {"k8sfromscratch.io/simulated-run-s": "3"}},
            "spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]},
        }
        await cluster.apply(
            JOBS, "work", {"completions": 4, "parallelism": 2, "ttlSecondsAfterFinished": 60, "template": template}
        )
        job = await cluster.until(lambda: complete(cluster))
        assert job["status"]["succeeded"] == 4 and job["status"]["completionTime"]
        assert "Completed" in await cluster.reasons("work")
        await cluster.until(lambda: gone(cluster), timeout_s=120)

    async def complete(cluster):
        job = await cluster.get(JOBS, "work")
        done = any(c["type"] == "Complete" for c in job["status"].get("conditions", ()))
        return job if done and "Completed" in await cluster.reasons("work") else None

    async def gone(cluster):
        return await cluster.get(JOBS, "work") is None and not await cluster.every(PODS)

    play(story, options=select_controllers("job", "nodelifecycle", "ttl-after-finished", "garbagecollector"))


def test_a_suspended_job_resumes_with_changed_resources(play, make_workload):
    async def story(cluster):
        template = make_workload(pod_spec={"restartPolicy": "Never"})["template"]
        await cluster.apply(JOBS, "work", {"template": template})
        await cluster.until(lambda: cluster.every(PODS))
        await cluster.client.patch(JOBS, "work", {"spec": {"suspend": True}}, "default")
        await asyncio.sleep(60)
        assert await cluster.every(PODS) == []
        smaller = {"requests": {"cpu": "100m"}}
        containers = [{**template["spec"]["containers"][0], "resources": smaller}]
        patch = {"spec": {"template": {"spec": {"containers": containers}}}}
        await cluster.client.patch(JOBS, "work", patch, "default", patch_type="strategic")
        await cluster.client.patch(JOBS, "work", {"spec": {"suspend": False}}, "default")
        (pod,) = await cluster.until(lambda: cluster.every(PODS))
        assert pod["spec"]["containers"][0]["resources"] == smaller

    play(story, options=select_controllers("job", "nodelifecycle"))


def test_a_job_adopts_orphans_and_releases_pods_that_do_not_match(play):
    """Like the conformance test: first removes the owner reference, then the labels."""

    async def story(cluster):
        template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}
        await cluster.apply(JOBS, "work", {"template": template})
        (pod,) = await cluster.until(lambda: cluster.every(PODS))
        name, job = pod["metadata"]["name"], await cluster.get(JOBS, "work")
        await cluster.client.patch(PODS, name, {"metadata": {"ownerReferences": None}}, "default")
        await cluster.until(lambda: has_owner(cluster, name, job["metadata"]["uid"]))
        await cluster.client.patch(PODS, name, {"metadata": {"labels": None}}, "default")
        await cluster.until(lambda: is_free(cluster, name))
        await cluster.until(lambda: is_replaced(cluster))

    async def has_owner(cluster, name, uid):
        return [ref["uid"] for ref in (await cluster.get(PODS, name))["metadata"].get("ownerReferences", ())] == [uid]

    async def is_free(cluster, name):
        metadata = (await cluster.get(PODS, name))["metadata"]
        return not metadata.get("ownerReferences") and not metadata.get("finalizers")

    async def is_replaced(cluster):
        return len(await cluster.every(PODS)) == 2

    play(story, options=select_controllers("job", "nodelifecycle"))


def test_scaling_up_and_down(play, make_workload):
    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(1))
        for replicas in (5, 2, 0, 3):
            await cluster.client.patch(DEPLOYMENTS, "web", {"spec": {"replicas": replicas}}, "default")
            await cluster.until(lambda: rolled_out(cluster))
            assert len(await cluster.every(PODS)) == replicas

    play(story, options=CONTROLLERS)


@pytest.mark.parametrize(("policy", "left"), [("Background", 0), ("Foreground", 0), ("Orphan", 1)])
def test_a_job_deleted_while_it_runs_leaves_no_pod_behind(play, make_workload, policy, left):
    async def story(cluster):
        template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}
        await cluster.apply(JOBS, "work", {"template": template})
        await cluster.until(lambda: running(cluster))
        await cluster.client.delete(JOBS, "work", "default", propagation_policy=policy)
        await asyncio.sleep(60)
        pods = await cluster.every(PODS)
        assert await cluster.get(JOBS, "work") is None and len(pods) == left
        assert not any(p["metadata"].get("finalizers") for p in pods)

    async def running(cluster):
        return [p for p in await cluster.every(PODS) if p["status"]["phase"] == "Running"]

    play(story, options=select_controllers("job", "nodelifecycle", "garbagecollector"))


def test_a_cron_job_creates_jobs_and_limits_its_history(play):
    async def story(cluster):
        pod = {
            "metadata": {"annotations": {"k8sfromscratch.io/simulated-run-s": "3"}},
            "spec": {"restartPolicy": "OnFailure", "containers": [{"name": "c", "image": "i"}]},
        }
        spec = {"schedule": "* * * * *", "jobTemplate": {"spec": {"template": pod}}, "successfulJobsHistoryLimit": 2}
        await cluster.apply(CRON_JOBS, "tick", spec)
        await asyncio.sleep(290)
        jobs = await cluster.every(JOBS)
        status = (await cluster.get(CRON_JOBS, "tick"))["status"]
        assert len(jobs) == 2 and all(job["status"]["succeeded"] == 1 for job in jobs)
        counts = Counter()
        for event in await cluster.every(EVENTS):  # similar ones are combined
            counts[event["involvedObject"]["kind"], event["reason"]] += event["count"]
        assert counts["CronJob", "SuccessfulCreate"] == counts["CronJob", "SawCompletedJob"] == 4
        assert (counts["Job", "SuccessfulCreate"], counts["CronJob", "SuccessfulDelete"]) == (4, 2)
        assert (
            status["lastScheduleTime"] == max(job["metadata"]["creationTimestamp"] for job in jobs)
            and "active" not in status
        )

    play(story, options=select_controllers("cronjob", "job", "nodelifecycle", "garbagecollector"))


def test_a_paused_rollout_does_not_continue(play, make_workload):
    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(2))
        await cluster.until(lambda: rolled_out(cluster))
        await cluster.client.patch(
            DEPLOYMENTS,
            "web",
            {"spec": {"paused": True, "template": make_workload(2, image="i:2")["template"]}},
            "default",
        )
        await asyncio.sleep(30)
        assert {p["spec"]["containers"][0]["image"] for p in await cluster.ready_pods()} == {"i:1"}
        await cluster.client.patch(DEPLOYMENTS, "web", {"spec": {"paused": False}}, "default")
        await cluster.until(lambda: rolled_out(cluster))
        assert {p["spec"]["containers"][0]["image"] for p in await cluster.ready_pods()} == {"i:2"}

    play(story, options=CONTROLLERS)


def test_the_same_seed_causes_the_same_events(play, make_workload):
    histories = []

    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(3))
        await cluster.until(lambda: rolled_out(cluster))
        await cluster.client.delete(DEPLOYMENTS, "web", "default")
        await asyncio.sleep(30)
        await cluster.apply(DEPLOYMENTS, "web", make_workload(2))
        await cluster.until(lambda: rolled_out(cluster))
        histories.append((await cluster.every(PODS), await cluster.every(NODES), await cluster.get(DEPLOYMENTS, "web")))

    play(story, seed=7)
    play(story, seed=7)
    assert histories[0] == histories[1]
