"""The controller for ServiceSLAs with the real apiserver, simulated pods, and virtual time."""

import asyncio
import json

from k8sfromscratch.api.registry import (
    DEPLOYMENTS,
    EVENTS,
)
from k8sfromscratch.core.sla.terms import SERVICE_SLAS
from tests.support.cluster.controller_manager.autoscaling import LOAD, serve_metrics
from tests.support.cluster.controller_manager.service_sla import (
    LATENCY,
    OPTIONS,
    STATUS,
    agree,
    event,
    has_requests,
    install,
    message_contains,
    release,
    service,
)


def test_a_bad_release_is_rolled_back_and_explained(play, make_workload):
    async def story(cluster):
        await install(cluster)
        await cluster.apply(DEPLOYMENTS, "web", service(make_workload))
        await agree(cluster)
        await cluster.until(lambda: has_requests(cluster, 20))
        await release(cluster, **{STATUS: "500"})
        explained = await cluster.until(lambda: event(cluster, "RolledBack"))
        assert explained["message"].startswith("Rolled Deployment web back from revision 2 to revision 1, because ")
        assert "requests to the new release failed" in explained["message"]
        assert await event(cluster, "RolledBack", "Deployment")

        restored = await cluster.get(DEPLOYMENTS, "web")
        assert STATUS not in (restored["spec"]["template"]["metadata"].get("annotations") or {})
        record = json.loads(restored["metadata"]["annotations"]["k8sfromscratch.io/service-sla"])
        assert record["message"] == explained["message"]
        await cluster.until(lambda: event(cluster, "AgreementBroken"))
        sla = await cluster.get(SERVICE_SLAS, "web")
        assert sla["status"]["errorBudget"] == "0%" and sla["status"]["lastAction"]["type"] == "RolledBack"

        # The restored release is not rolled back to the bad one, and a new attempt of the user is judged anew.
        await asyncio.sleep(400)
        assert len([e for e in await cluster.every(EVENTS) if e["reason"] == "RolledBack"]) == 2
        await release(cluster, **{STATUS: "503"})
        await cluster.until(lambda: revision_is(cluster, "5"))

    async def revision_is(cluster, number):
        deployment = await cluster.get(DEPLOYMENTS, "web")
        return deployment["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == number

    play(story, options=OPTIONS)


def test_idle_pods_get_no_help_and_busy_ones_do(play, make_workload):
    async def story(cluster):
        await install(cluster)
        await serve_metrics(cluster)
        await cluster.apply(DEPLOYMENTS, "web", service(make_workload, 2), metadata={"annotations": {LOAD: "400m"}})
        await release(cluster, **{LATENCY: "0.3"})
        await agree(cluster)
        await cluster.until(lambda: message_contains(cluster, "these use only 20% of the CPU that they request"))
        await cluster.client.patch(DEPLOYMENTS, "web", {"metadata": {"annotations": {LOAD: "2"}}}, "default")
        await cluster.until(lambda: event(cluster, "ScaledOut"))

    play(story, options=OPTIONS)


def test_another_probe_is_no_reason_for_a_rollback(play, make_workload):
    """The new release answers slower than the new time limit. Its earlier results had another limit."""

    async def story(cluster):
        await install(cluster)
        await cluster.apply(DEPLOYMENTS, "web", service(make_workload))
        await agree(cluster, agreement={"success": "99.9"})
        await cluster.until(lambda: has_requests(cluster, 20))
        await release(cluster, **{LATENCY: "1.5"})
        await cluster.until(lambda: has_requests(cluster, 45))
        await cluster.client.patch(SERVICE_SLAS, "web", {"spec": {"probe": {"timeoutSeconds": 1}}}, "default")
        await cluster.until(lambda: message_contains(cluster, "no earlier release is known to work better"))
        assert await event(cluster, "RolledBack") is None
        status = (await cluster.get(SERVICE_SLAS, "web"))["status"]
        assert status["requests"] == status["failures"] and status["probe"].endswith("within 1s")

    play(story, options=OPTIONS)
