"""Workloads with a configuration history, with the real apiserver, simulated pods, and virtual time."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from k8sfromscratch.api.registry import (
    CONFIG_MAPS,
    DEPLOYMENTS,
    EVENTS,
    PODS,
    RESOURCE_QUOTAS,
    SECRETS,
    STATEFUL_SETS,
)
from k8sfromscratch.components.controller_manager.app import run_controllers
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.core.pods.config_copies import COPY_FOR
from tests.support.cluster.controller_manager.config_history import (
    ALL_KINDS,
    CONTROLLERS,
    ENABLED,
    SETTLED_S,
    change,
    encode,
    list_copies,
    list_revisions,
    read_values,
    reading,
    start,
    undo,
)
from tests.support.cluster.controller_manager.fixtures import Cluster, select_controllers, workload
from tests.support.cluster.controller_manager.service_sla import OPTIONS, STATUS, agree, has_requests, install
from tests.support.cluster.controller_manager.start_order import wait_for_event


def test_missing_sources_and_deleted_copies(play):
    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", workload(), metadata=ENABLED)
        await cluster.until(cluster.ready_pods)
        await change(cluster, DEPLOYMENTS, {"spec": reading()})
        assert any("envFrom" in pod["spec"]["containers"][0] for pod in await cluster.every(PODS)), "it may create it"
        await cluster.apply(CONFIG_MAPS, "web", data={"color": "red"})
        await asyncio.sleep(SETTLED_S)
        (pod,) = await cluster.ready_pods()
        (copy,) = await cluster.every(CONFIG_MAPS, labels=COPY_FOR)
        for name in (copy["metadata"]["name"], "web"):
            await cluster.client.delete(CONFIG_MAPS, name, "default")
            await asyncio.sleep(SETTLED_S)
            assert await read_values(cluster) == {"red"}
        await cluster.apply(CONFIG_MAPS, "web", data={"color": "red"})
        await asyncio.sleep(SETTLED_S)
        assert await cluster.ready_pods() == [pod]
        await cluster.client.delete(CONFIG_MAPS, "web", "default")
        await change(cluster, DEPLOYMENTS, {"spec": reading(image="i:4")})
        await wait_for_event(cluster, "ConfigMissing", "ConfigMap web does not exist.")
        assert await cluster.every(PODS) == [pod]

    play(story, options=CONTROLLERS)


def test_workloads_without_the_annotations_cause_no_work(play):
    async def story(cluster):
        await cluster.apply(CONFIG_MAPS, "web", data={"color": "red"})
        await cluster.apply(DEPLOYMENTS, "web", reading(replicas=3))
        await change(cluster, CONFIG_MAPS, {"data": {"color": "green"}})
        assert len(await cluster.ready_pods()) == 3

        def count_keys(name):
            return cluster.controller_metrics.get_sample_value("workqueue_adds_total", {"name": f"{name}-controller"})

        assert count_keys("deployment") and not count_keys("start-order") and not count_keys("config-history")

    play(story)


TWO_KINDS = pytest.mark.parametrize("resource", [DEPLOYMENTS, STATEFUL_SETS], ids=lambda each: each.kind)
"""DaemonSets have the same kind of revisions as StatefulSets."""


def test_an_update_that_omits_the_annotations_of_the_template_keeps_a_rollback(play):
    async def story(cluster):
        await start(cluster)
        await change(cluster, CONFIG_MAPS, {"data": {"color": "green"}})
        await undo(cluster)
        generation = (await cluster.get(DEPLOYMENTS, "web"))["metadata"]["generation"]
        await change(cluster, DEPLOYMENTS, {"spec": {"template": {"metadata": {"annotations": None}}}})
        assert await read_values(cluster) == {"red"}
        assert (await cluster.get(DEPLOYMENTS, "web"))["metadata"]["generation"] == generation

    play(story, options=CONTROLLERS)


@TWO_KINDS
def test_a_new_image_and_new_values_are_one_revision_in_either_order(play, resource):
    async def story(cluster):
        await start(cluster, resource)
        for number, step in ((2, 1), (3, -1)):
            image = reading(image=f"i:{number}")["template"]["spec"]
            patches = [
                (CONFIG_MAPS, {"data": {"color": str(number)}}),
                (resource, {"spec": {"template": {"spec": image}}}),
            ]
            for changed, patch in patches[::step]:
                await cluster.client.patch(changed, "web", patch, "default")
                await asyncio.sleep(0.5)
                held = await cluster.get(resource, "web")
                assert held["status"]["observedGeneration"] < held["metadata"]["generation"]  # clients keep waiting
            await asyncio.sleep(SETTLED_S)
            assert len(await list_revisions(cluster, resource)) == number
            assert await read_values(cluster) == {str(number)}
        await undo(cluster, resource)
        assert await read_values(cluster) == {"2"}
        await change(cluster, resource, {"spec": {"template": {"spec": reading(image="i:4")["template"]["spec"]}}})
        assert await read_values(cluster) == {"3"}

    play(story, options=CONTROLLERS)


def test_a_rollback_to_a_source_that_has_changed_meanwhile_stays(play):
    async def story(cluster):
        await start(cluster)
        await cluster.apply(CONFIG_MAPS, "other", data={"color": "blue"})
        await change(cluster, DEPLOYMENTS, {"spec": reading({"configMapRef": {"name": "other"}})})
        await change(cluster, CONFIG_MAPS, {"data": {"color": "green"}})
        await undo(cluster)
        assert await read_values(cluster) == {"red"}
        await change(cluster, CONFIG_MAPS, {"data": {"color": "black"}})
        assert await read_values(cluster) == {"black"}

    play(story, options=CONTROLLERS)


@ALL_KINDS
def test_the_first_pods_can_create_their_own_secret(play, resource):
    async def list_references(cluster: Cluster) -> set[str]:
        specs = [pod["spec"] for pod in await cluster.every(PODS)]
        return {spec["containers"][0]["envFrom"][1]["secretRef"]["name"] for spec in specs}

    async def story(cluster):
        await start(cluster, resource, reading({"configMapRef": {"name": "web"}}, {"secretRef": {"name": "own"}}))
        assert await list_references(cluster) == {"own"} and await list_copies(cluster) == ["red"]
        await change(cluster, resource, {"spec": {"template": {"metadata": {"labels": {"init": "corrected"}}}}})
        assert len(await list_revisions(cluster, resource)) == 2
        await cluster.apply(SECRETS, "own", data={"password": encode("a")})
        await asyncio.sleep(10 * SETTLED_S)
        (copy,) = await cluster.every(SECRETS, labels=COPY_FOR)
        assert await list_references(cluster) == {copy["metadata"]["name"]}
        await undo(cluster, resource)
        assert await list_references(cluster) == {"own"}
        assert "ConfigRolledBack" not in [event["reason"] for event in await cluster.every(EVENTS)]
        await change(cluster, SECRETS, {"data": {"password": encode("b")}}, "own")
        assert "own" not in await list_references(cluster) and await read_values(cluster) == {"red", encode("b")}

    play(story, options=CONTROLLERS)


@TWO_KINDS
def test_a_full_quota_delays_the_change_but_not_scaling(play, resource):
    async def story(cluster):
        await start(cluster, resource)
        count = str(len(await cluster.every(CONFIG_MAPS)))
        await cluster.apply(RESOURCE_QUOTAS, "web", {"hard": {"configmaps": count}})
        await change(cluster, CONFIG_MAPS, {"data": {"color": "green"}})
        await wait_for_event(cluster, "FailedConfigCopy", "exceeded quota")
        await change(cluster, resource, {"spec": {"replicas": 2}})
        assert len(await cluster.ready_pods()) == 2 and await read_values(cluster) == {"red"}
        await change(cluster, RESOURCE_QUOTAS, {"spec": {"hard": {"configmaps": "99"}}})
        assert await read_values(cluster) == {"green"}

    play(
        story,
        options=select_controllers(
            "config-history-controller", "deployment", "replicaset", "statefulset", "nodelifecycle", "resourcequota"
        ),
    )


def test_a_restarted_controller_keeps_a_rollback_and_finds_a_change(play):
    @asynccontextmanager
    async def run_controller(cluster):
        async with asyncio.TaskGroup() as tasks:
            options = Options(controllers=("config-history-controller",))
            task = tasks.create_task(run_controllers(cluster.client, cluster.env, options))
            yield
            await asyncio.sleep(SETTLED_S)
            task.cancel()

    async def story(cluster):
        async with run_controller(cluster):
            await start(cluster)
        await change(cluster, CONFIG_MAPS, {"data": {"color": "green"}})
        async with run_controller(cluster):
            assert await read_values(cluster) == {"red"}
        assert await read_values(cluster) == {"green"}
        await undo(cluster)
        async with run_controller(cluster):
            assert await read_values(cluster) == {"red"}
        assert await read_values(cluster) == {"red"}

    play(story, options=select_controllers("deployment", "replicaset", "nodelifecycle"))


def test_a_service_sla_rolls_a_bad_value_back(play):
    async def story(cluster):
        await install(cluster)
        await start(cluster, spec=reading(replicas=3))
        await agree(cluster)
        await cluster.until(lambda: has_requests(cluster, 20))
        good = {pod["metadata"]["labels"]["pod-template-hash"] for pod in await cluster.ready_pods()}
        await change(cluster, CONFIG_MAPS, {"data": {"color": "bad"}})
        for pod in await cluster.ready_pods(f"pod-template-hash notin ({good.pop()})"):  # simulated pods read no values
            patch = {"metadata": {"annotations": {STATUS: "500"}}}
            await cluster.client.patch(PODS, pod["metadata"]["name"], patch, "default")
        await wait_for_event(cluster, "RolledBack", "back from revision 2 to revision 1")
        await asyncio.sleep(60)
        assert await read_values(cluster) == {"red"}

    play(story, options=replace(OPTIONS, controllers=(*OPTIONS.controllers, "config-history-controller")))
