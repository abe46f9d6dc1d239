"""Pods that wait for their needs, with the real apiserver, simulated pods, and virtual time."""

import asyncio

import pytest

from k8sfromscratch.api.errors import Forbidden, Invalid
from k8sfromscratch.api.registry import (
    CUSTOM_RESOURCE_DEFINITIONS,
    DEPLOYMENTS,
    EVENTS,
    PODS,
    SERVICES,
    STATEFUL_SETS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from tests.support.cluster.controller_manager.fixtures import workload
from tests.support.cluster.controller_manager.start_order import (
    CONTROLLERS,
    add_pod,
    add_service,
    grant,
    list_placed,
    needing,
    wait_for_event,
)

CERTIFICATES = Resource("example.com", "v1", "Certificate", "certificates")


def test_a_corrected_or_removed_annotation_releases_the_pods_that_wait(play):
    async def story(cluster):
        await add_service(cluster, "db")
        await add_pod(cluster, "db")
        await cluster.apply(DEPLOYMENTS, "web", workload(1), metadata=needing("service/bd"))
        await cluster.apply(STATEFUL_SETS, "queue", workload(1, app="queue"), metadata=needing("service/bd"))
        await wait_for_event(cluster, "NeedMissing", "The pod waits, because service/bd does not exist.")
        await cluster.client.patch(STATEFUL_SETS, "queue", {"metadata": needing("service/db")}, "default")
        await cluster.client.patch(DEPLOYMENTS, "web", {"metadata": needing(None)}, "default")
        await cluster.until(cluster.ready_pods, 2)
        await cluster.until(lambda: cluster.ready_pods("app=queue"), 2)

    play(story, options=CONTROLLERS)


def test_an_address_that_is_only_published_is_not_ready(play):
    async def story(cluster):
        await add_service(cluster, "db", clusterIP="None", publishNotReadyAddresses=True)
        metadata = {"labels": {"app": "db"}, "annotations": {f"{PREFIX}ready-s": "20"}}
        await cluster.apply(PODS, "db", workload()["template"]["spec"], metadata=metadata)
        await cluster.apply(SERVICES, "mail", {"type": "ExternalName", "externalName": "mail.example.com"})
        await add_pod(cluster, "web", "service/db service/mail")
        await asyncio.sleep(15)
        assert await list_placed(cluster) == {"db"}
        await cluster.until(cluster.ready_pods)

    play(story, options=CONTROLLERS)


def test_a_condition_of_a_custom_resource_whose_definition_comes_later(play):
    async def story(cluster):
        await add_pod(cluster, "web", "certificates.example.com/shop=ready")
        await add_pod(cluster, "singular", "certificate.example.com/shop=Ready")
        await wait_for_event(cluster, "NeedUnknown", "certificates.example.com/shop has a type that cannot be read")
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        definition = {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"plural": "certificates", "kind": "Certificate"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        }
        await cluster.apply(CUSTOM_RESOURCE_DEFINITIONS, "certificates.example.com", definition)
        await wait_for_event(cluster, "NeedMissing", "certificates.example.com/shop does not exist")
        await cluster.apply(CERTIFICATES, "shop", status="any text")
        await wait_for_event(cluster, "WaitingForNeeds", "certificates.example.com/shop is not ready")

        async def report(**condition):
            status = {"conditions": [7, {"type": "Ready", "message": "hidden", **condition}]}
            await cluster.client.patch(CERTIFICATES, "shop", {"status": status}, "default")
            await asyncio.sleep(0.1)
            return await list_placed(cluster)

        assert await report(status="False") == set()
        assert await report(status="True", observedGeneration=1) == set()
        assert await report(status="True") == {"web"}
        assert "hidden" not in str(await cluster.every(EVENTS))

    play(story, options=CONTROLLERS)


def test_the_apiserver_rejects_wrong_needs_and_those_that_the_user_may_not_get(play):
    async def story(cluster):
        for text, message in {
            "db": "not of the form service/NAME",
            "service/Db": "not of the form service/NAME",
            "deployment/db": "needs a condition",
            "statefulset/db=Ready": "name their Service",
            "secret/db=Ready": "a Secret has no conditions",
            "node/a=Ready": "not in a namespace",
            "certificate/shop=Ready": "PLURAL.GROUP",
            "job/a " * 33: "at most 32",
        }.items():
            with pytest.raises(Invalid, match=message):
                await cluster.apply(DEPLOYMENTS, "web", workload(1), metadata=needing(text))
        with pytest.raises(Invalid, match="nodeName cannot wait"):
            await add_pod(cluster, "placed", "service/db", nodeName="n1-1")

        ann = await grant(
            cluster,
            {"verbs": ["*"], "apiGroups": ["", "apps"], "resources": ["pods", "pods/status", "deployments"]},
            {"verbs": ["get"], "apiGroups": [""], "resources": ["services"], "resourceNames": ["db"]},
        )
        await cluster.apply(DEPLOYMENTS, "web", workload(1), metadata=needing("job/private"))
        await add_pod(cluster, "bare", "service/db")
        await ann.patch(DEPLOYMENTS, "web", {"spec": {"replicas": 2}}, "default")
        await ann.patch(DEPLOYMENTS, "web", {"metadata": needing("service/db")}, "default")
        forbidden = {"metadata": needing("service/private")}
        for resource, name, patch, subresource in (
            (DEPLOYMENTS, "web", forbidden, None),
            (DEPLOYMENTS, "web", {"spec": {"template": forbidden}}, None),
            (PODS, "bare", forbidden, None),
            (PODS, "bare", forbidden, "status"),
        ):
            with pytest.raises(Forbidden, match='user "ann" may not get service/private'):
                await ann.patch(resource, name, patch, "default", subresource=subresource)

    play(story, options=CONTROLLERS)
