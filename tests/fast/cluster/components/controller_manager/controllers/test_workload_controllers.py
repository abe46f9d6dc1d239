"""Workload controllers with the real apiserver: typical actions of users and their results."""

import asyncio

from k8sfromscratch.api.registry import (
    CONTROLLER_REVISIONS,
    DAEMON_SETS,
    DEPLOYMENTS,
    EVENTS,
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    REPLICA_SETS,
    REPLICATION_CONTROLLERS,
    STATEFUL_SETS,
)
from tests.support.cluster.controller_manager.fixtures import select_controllers
from tests.support.cluster.controller_manager.workload_controllers import CONTROLLERS, rolled_out
from tests.support.effort import choose


def test_a_deployment_creates_its_pods_and_reports_them(play, make_workload):
    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(3))
        d = await cluster.until(lambda: rolled_out(cluster))
        assert {c["type"]: c["reason"] for c in d["status"]["conditions"]} == {
            "Progressing": "NewReplicaSetAvailable",
            "Available": "MinimumReplicasAvailable",
        }
        assert d["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == "1"
        assert len(await cluster.ready_pods()) == 3
        await cluster.until(lambda: cluster.reasons("web"))
        assert set(await cluster.reasons("web")) >= {"ScalingReplicaSet", "SuccessfulCreate"}
        version = (await cluster.get(DEPLOYMENTS, "web"))["metadata"]["resourceVersion"]
        await asyncio.sleep(choose(120, search=3600))
        assert (await cluster.get(DEPLOYMENTS, "web"))["metadata"]["resourceVersion"] == version, (
            "a settled deployment is written no more"
        )

    play(story, options=select_controllers("deployment", "replicaset", "nodelifecycle"))


def test_a_replication_controller_maintains_its_pods_and_adopts_orphans(play, make_workload):
    """ReplicationControllers are the predecessors of ReplicaSets. Their selector contains only labels."""

    async def story(cluster):
        await cluster.apply(
            PODS, "orphan", {"containers": [{"name": "c", "image": "i"}]}, metadata={"labels": {"app": "web"}}
        )
        template = make_workload(1)["template"]
        await cluster.apply(
            REPLICATION_CONTROLLERS, "old", {"replicas": 3, "selector": {"app": "web"}, "template": template}
        )
        await cluster.until(lambda: settled(cluster, 3))
        assert "orphan" in {pod["metadata"]["name"] for pod in await cluster.every(PODS)}
        await cluster.client.patch(REPLICATION_CONTROLLERS, "old", {"spec": {"replicas": 1}}, "default")
        await cluster.until(lambda: settled(cluster, 1))

    async def settled(cluster, count):
        status = (await cluster.get(REPLICATION_CONTROLLERS, "old"))["status"]
        return (
            all(status.get(field) == count for field in ("replicas", "availableReplicas"))
            and len(await cluster.every(PODS)) == count
        )

    play(story, options=select_controllers("replicationcontroller", "nodelifecycle"))


def test_a_rolling_update_and_its_rollback(play, make_workload):
    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(4))
        await cluster.until(lambda: rolled_out(cluster))
        lowest = 4
        for image, revision in (("i:2", "2"), ("i:1", "3")):
            template = make_workload(4, image=image)["template"]
            await cluster.client.patch(DEPLOYMENTS, "web", {"spec": {"template": template}}, "default")

            async def watched():
                nonlocal lowest
                lowest = min(lowest, len(await cluster.ready_pods()))
                assert len([p for p in await cluster.every(PODS) if not p["metadata"].get("deletionTimestamp")]) <= 5
                return await rolled_out(cluster)

            d = await cluster.until(watched)
            assert {p["spec"]["containers"][0]["image"] for p in await cluster.ready_pods()} == {image}
            assert d["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == revision
        assert lowest >= 3, "maxUnavailable is 25%"
        assert len(await cluster.every(REPLICA_SETS)) == 2, "going back uses the old set again"

    play(story, options=CONTROLLERS)


def test_an_orphan_that_matches_is_adopted(play, make_workload):
    async def story(cluster):
        await cluster.apply(
            PODS, "loner", {"containers": [{"name": "c", "image": "i"}]}, metadata={"labels": {"app": "web"}}
        )
        await cluster.apply(REPLICA_SETS, "web", make_workload(1))
        await cluster.until(lambda: adopted(cluster))
        await asyncio.sleep(10)
        assert [p["metadata"]["name"] for p in await cluster.every(PODS)] == ["loner"]

    async def adopted(cluster):
        return (await cluster.get(PODS, "loner"))["metadata"].get("ownerReferences")

    play(story, options=CONTROLLERS)


def test_recreate_never_runs_pods_of_two_templates(play, make_workload):
    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(3, strategy={"type": "Recreate"}))
        await cluster.until(lambda: rolled_out(cluster))
        await cluster.client.patch(
            DEPLOYMENTS, "web", {"spec": {"template": make_workload(3, image="i:2")["template"]}}, "default"
        )

        async def alone():
            images = {p["spec"]["containers"][0]["image"] for p in await cluster.every(PODS)}
            assert len(images) <= 1
            return images == {"i:2"} and await rolled_out(cluster)

        await cluster.until(alone)

    play(story, options=CONTROLLERS)


def test_rejected_pods_are_reported_and_retried_with_growing_delays(play, make_workload):
    async def story(cluster):
        refused = make_workload(3, pod_spec={"priorityClassName": "there-is-none"})
        await cluster.apply(REPLICA_SETS, "web", refused)
        await asyncio.sleep(60)
        (condition,) = (await cluster.get(REPLICA_SETS, "web"))["status"]["conditions"]
        assert (condition["type"], condition["reason"]) == (
            "ReplicaFailure",
            "FailedCreate",
        ) and "there-is-none" in condition["message"]
        (event,) = [event for event in await cluster.every(EVENTS) if event["reason"] == "FailedCreate"]
        assert 'pods "web-" is forbidden' in event["message"]
        assert 5 < event["count"] < 20, "the first of the three is refused, at 5 ms, 10 ms, 20 ms, … "

    play(story, options=CONTROLLERS)


def test_a_daemon_set_creates_pods_on_new_nodes(play, make_workload):
    async def story(cluster):
        await cluster.apply(DAEMON_SETS, "agent", make_workload(app="agent"))
        await cluster.until(lambda: on_nodes(cluster, {"n1-1", "n2-1"}))
        cluster.power_on("n3")
        await cluster.until(lambda: on_nodes(cluster, {"n1-1", "n2-1", "n3-1"}))
        await cluster.client.patch(
            DAEMON_SETS, "agent", {"spec": {"template": make_workload(image="i:2", app="agent")["template"]}}, "default"
        )
        await cluster.until(lambda: images(cluster, "app=agent", {"i:2"}))
        await cluster.until(lambda: on_nodes(cluster, {"n1-1", "n2-1", "n3-1"}))
        status = (await cluster.get(DAEMON_SETS, "agent"))["status"]
        assert (status["desiredNumberScheduled"], status["numberAvailable"], status["updatedNumberScheduled"]) == (
            3,
            3,
            3,
        )
        assert sorted(r["revision"] for r in await cluster.every(CONTROLLER_REVISIONS)) == [1, 2]

    async def on_nodes(cluster, wanted):
        status = (await cluster.get(DAEMON_SETS, "agent"))["status"]
        pods = await cluster.ready_pods("app=agent")
        return {p["spec"]["nodeName"] for p in pods} == wanted and len(pods) == len(wanted) == status.get(
            "numberAvailable"
        )

    play(story, options=select_controllers("daemonset", "nodelifecycle", "podgc"))


async def images(cluster, labels, wanted):
    pods = await cluster.ready_pods(labels)
    return pods and {p["spec"]["containers"][0]["image"] for p in pods} == wanted


def test_a_stateful_set_keeps_names_and_claims(play, make_workload):
    async def story(cluster):
        claims = [
            {
                "metadata": {"name": "data"},
                "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
            }
        ]
        spec = {**make_workload(2, app="db"), "serviceName": "db"}
        await cluster.apply(STATEFUL_SETS, "plain", spec)
        await cluster.until(lambda: names(cluster, ["plain-0", "plain-1"]))
        await cluster.client.delete(PODS, "plain-0", "default")
        await cluster.until(lambda: names(cluster, ["plain-0", "plain-1"]))
        await cluster.client.patch(
            STATEFUL_SETS, "plain", {"spec": {"template": make_workload(image="i:2", app="db")["template"]}}, "default"
        )
        await cluster.until(lambda: images(cluster, "app=db", {"i:2"}))
        await cluster.apply(
            STATEFUL_SETS,
            "kept",
            {**make_workload(1, app="kept"), "serviceName": "kept", "volumeClaimTemplates": claims},
        )
        await cluster.until(lambda: cluster.get(PERSISTENT_VOLUME_CLAIMS, "data-kept-0"))

    async def names(cluster, wanted):
        return sorted(p["metadata"]["name"] for p in await cluster.ready_pods("app=db")) == wanted

    play(story, options=select_controllers("statefulset", "nodelifecycle"))
