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
from tests.fast.cluster.components.controller_manager.conftest import select_controllers
from tests.fast.cluster.components.controller_manager.controllers.test_workload_controllers import (
    CONTROLLERS,
    rolled_out,
)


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
