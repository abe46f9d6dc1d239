"""Pods that wait for their needs, with the real apiserver, simulated pods, and virtual time."""

import asyncio

from k8sfromscratch.api.registry import (
    CRON_JOBS,
    DAEMON_SETS,
    DEPLOYMENTS,
    EVENTS,
    JOBS,
    PODS,
    STATEFUL_SETS,
)
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from tests.support.cluster.controller_manager.fixtures import select_controllers, workload
from tests.support.cluster.controller_manager.start_order import (
    CONTROLLERS,
    add_pod,
    add_service,
    list_placed,
    needing,
    wait_for_event,
)


def job(app: str, **behavior: str) -> dict:
    template = workload(app=app, pod_spec={"restartPolicy": "Never"})["template"]
    template["metadata"]["annotations"] = {PREFIX + name.replace("_", "-"): text for name, text in behavior.items()}
    return {"template": template, "backoffLimit": 0}


def test_pods_of_all_workloads_wait_start_at_once_and_are_never_stopped(play):
    async def story(cluster):
        declared = needing("svc/db,\n job/migration")
        await cluster.apply(DEPLOYMENTS, "web", workload(2), metadata=declared)
        await cluster.apply(STATEFUL_SETS, "queue", workload(1, app="queue"), metadata=declared)
        await cluster.apply(DAEMON_SETS, "agent", workload(app="agent"), metadata=declared)
        schedule = {"schedule": "* * * * *", "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": job("report")}}
        await cluster.apply(CRON_JOBS, "report", schedule, metadata=declared)
        in_template = workload(1, app="cache")
        in_template["template"]["metadata"] |= declared
        await cluster.apply(DEPLOYMENTS, "cache", in_template)
        await add_pod(cluster, "bare", "job/migration")
        await add_pod(cluster, "foreign", "job/migration", schedulingGates=[{"name": "example.com/other"}])
        await cluster.apply(JOBS, "migration", job("migration", run_s="20"), metadata=needing("service/db"))
        await add_service(cluster, "db")
        await asyncio.sleep(70)
        assert len(await cluster.every(PODS)) == 10 and await list_placed(cluster) == set()
        await wait_for_event(cluster, "WaitingForNeeds", "service/db has no ready endpoint and job/migration is not")

        await add_pod(cluster, "db")
        await cluster.until(lambda: cluster.ready_pods("app=migration"))
        assert await list_placed(cluster) == {"db", "migration"}

        async def is_complete():
            return "completionTime" in (await cluster.get(JOBS, "migration"))["status"]

        await cluster.until(is_complete)
        await asyncio.sleep(0.1)
        assert await list_placed(cluster) == {"db", "migration", "web", "queue", "agent", "report", "cache", "bare"}
        assert (await cluster.get(PODS, "foreign"))["spec"]["schedulingGates"] == [{"name": "example.com/other"}]

        await cluster.client.delete(PODS, "db", "default")
        await asyncio.sleep(10)
        await cluster.client.patch(DEPLOYMENTS, "web", {"spec": {"replicas": 3}}, "default")
        await asyncio.sleep(10)
        assert (len(await cluster.ready_pods()), len(await cluster.every(PODS, labels="app=web"))) == (2, 3)

    play(
        story,
        options=select_controllers(
            "start-order-controller",
            "deployment",
            "replicaset",
            "statefulset",
            "daemonset",
            "job",
            "cronjob",
            "endpoint",
            "endpointslice",
            "endpointslicemirroring",
            "nodelifecycle",
        ),
    )


def test_cycles_and_failed_jobs_are_reported_once_and_again_before_the_event_expires(play):
    async def story(cluster):
        for name, other in ("ab", "ba"):
            await add_service(cluster, name)
            await cluster.apply(DEPLOYMENTS, name, workload(1, app=name), metadata=needing(f"service/{other}"))
        await wait_for_event(cluster, "NeedsCycle", "Cycle: service/b → service/a → service/b.")
        await cluster.apply(JOBS, "migration", job("migration", exit_code="1"))
        await add_pod(cluster, "web", "job/migration")
        await wait_for_event(cluster, "NeedFailed", "job/migration has failed")

        async def count():
            return [event["count"] for event in await cluster.every(EVENTS) if event["reason"] == "NeedFailed"]

        await add_pod(cluster, "other", "service/a")
        await asyncio.sleep(5)
        assert await count() == [1]
        await asyncio.sleep(620)
        assert await count() == [2]

    play(story, nodes=1, options=CONTROLLERS)
