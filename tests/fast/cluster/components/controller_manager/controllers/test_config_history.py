"""Workloads with a configuration history, with the real apiserver, simulated pods, and virtual time."""

import asyncio

import pytest

from k8sfromscratch.api.errors import Forbidden, Invalid
from k8sfromscratch.api.registry import (
    CONFIG_MAPS,
    DEPLOYMENTS,
    EVENTS,
    PODS,
    REPLICA_SETS,
    SECRETS,
)
from k8sfromscratch.core.pods.config_copies import CONFIG_HISTORY, COPY_FOR
from tests.support.cluster.controller_manager.config_history import (
    CONTROLLERS,
    KINDS,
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
from tests.support.cluster.controller_manager.fixtures import select_controllers
from tests.support.cluster.controller_manager.start_order import grant, wait_for_event
from tests.support.effort import choose


@pytest.mark.parametrize("resource", choose(KINDS[:2], search=KINDS), ids=lambda resource: resource.kind)
def test_a_change_is_rolled_out_and_undone_and_copies_end_with_their_revisions(play, resource):
    async def story(cluster):
        await start(cluster, resource, reading(revisionHistoryLimit=1))
        assert await read_values(cluster) == {"red"} and len(await list_revisions(cluster, resource)) == 1
        await change(cluster, CONFIG_MAPS, {"data": {"color": "green"}})
        assert await read_values(cluster) == {"green"}
        await undo(cluster, resource)
        await change(cluster, CONFIG_MAPS, {"metadata": {"labels": {"only": "metadata"}}})
        for pod in await cluster.every(PODS):
            await cluster.client.delete(PODS, pod["metadata"]["name"], "default")
        await asyncio.sleep(SETTLED_S)
        assert await read_values(cluster) == {"red"}
        await wait_for_event(cluster, "ConfigRolledBack", "The pods use earlier values of ConfigMap web.")
        await change(cluster, CONFIG_MAPS, {"data": {"color": "blue"}})
        assert await read_values(cluster) == {"blue"} and await list_copies(cluster) == ["blue", "red"]

        await change(cluster, resource, {"metadata": {"annotations": {CONFIG_HISTORY: None}}})
        assert not (await cluster.get(resource, "web"))["spec"]["template"]["metadata"].get("annotations")
        assert await list_copies(cluster) == ["blue"]
        await change(cluster, resource, {"spec": {"revisionHistoryLimit": 0}})
        assert await read_values(cluster) == {"blue"} and await list_copies(cluster) == []

    play(
        story,
        options=select_controllers(
            "config-history-controller",
            "deployment",
            "replicaset",
            "statefulset",
            "daemonset",
            "nodelifecycle",
            "garbagecollector",
        ),
    )


def test_all_references_lead_to_copies_and_nothing_else_contains_a_secret(play):
    async def story(cluster):
        key = {"name": "web", "key": "color"}
        spec = reading({"secretRef": {"name": "web"}}, {"configMapRef": {"name": "later", "optional": True}})
        pod = spec["template"]["spec"]
        variables = [{"name": field, "valueFrom": {field: key}} for field in ("configMapKeyRef", "secretKeyRef")]
        pod["initContainers"] = [{"name": "first", "image": "i:1", "env": variables}]
        pod["imagePullSecrets"] = [{"name": "web"}]
        pod["volumes"] = [
            {"name": "a", "configMap": {"name": "web"}},
            {"name": "b", "secret": {"secretName": "web"}},
            {"name": "c", "projected": {"sources": [{"configMap": {"name": "web"}}, {"secret": {"name": "web"}}]}},
        ]
        metadata = {"labels": {"a": "b"}, "annotations": {"note": "hunter2"}}
        await cluster.apply(SECRETS, "web", data={"color": encode("hunter2")}, type="example.com/a", metadata=metadata)
        await start(cluster, spec=spec)
        await change(cluster, DEPLOYMENTS, {"spec": {"paused": True}})
        await change(cluster, CONFIG_MAPS, {"data": {"color": "green"}})
        await change(cluster, SECRETS, {"data": {"color": encode("hunter3")}})
        await cluster.apply(CONFIG_MAPS, "later", data={"color": "late"})
        assert await read_values(cluster) == {"red", encode("hunter2")}
        await change(cluster, DEPLOYMENTS, {"spec": {"paused": False}})
        assert await read_values(cluster) == {"green", "late", encode("hunter3")}
        assert (await cluster.ready_pods())[0]["spec"]["imagePullSecrets"] == [{"name": "web"}]

        copies = await cluster.every(SECRETS, labels=COPY_FOR)
        assert [(copy["type"], copy["immutable"]) for copy in copies] == [("Opaque", True)] * 2
        others = [await cluster.every(each) for each in (DEPLOYMENTS, REPLICA_SETS, PODS, EVENTS, CONFIG_MAPS)]
        visible = str([others, [copy["metadata"] for copy in copies]])
        assert "hunter" not in visible and encode("hunter") not in visible
        await cluster.client.delete(DEPLOYMENTS, "web", "default")
        await asyncio.sleep(SETTLED_S)
        assert await cluster.every(SECRETS, labels=COPY_FOR) == await list_copies(cluster) == []

    play(story, options=select_controllers(*CONTROLLERS.controllers, "garbagecollector"))


def test_the_apiserver_rejects_a_wrong_annotation_and_copies_without_the_right_to_read(play):
    async def story(cluster):
        with pytest.raises(Invalid, match='supported values: "true", "false"'):
            await cluster.apply(DEPLOYMENTS, "web", reading(), metadata={"annotations": {CONFIG_HISTORY: "yes"}})
        await cluster.apply(SECRETS, "web", data={"color": encode("red")})
        await start(cluster, spec=reading({"secretRef": {"name": "web"}}))
        (copy,) = await cluster.every(SECRETS, labels=COPY_FOR)
        kept = {field: copy["metadata"][field] for field in ("namespace", "labels", "annotations", "ownerReferences")}
        guess = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "guess", **kept}, "data": copy["data"]}
        ann = await grant(
            cluster,
            {"verbs": ["create"], "apiGroups": [""], "resources": ["secrets"]},
            {"verbs": ["patch"], "apiGroups": ["apps"], "resources": ["deployments"]},
        )
        await ann.patch(DEPLOYMENTS, "web", {"spec": reading({"secretRef": {"name": "web"}}, image="i:2")}, "default")
        with pytest.raises(Forbidden, match='user "ann" may not get secrets "other"'):
            await ann.patch(DEPLOYMENTS, "web", {"spec": reading({"secretRef": {"name": "other"}})}, "default")
        with pytest.raises(Forbidden, match='user "ann" may not get "web", of which it is a copy'):
            await ann.create(SECRETS, guess)

    play(story, options=CONTROLLERS)
