"""A deployment succeeds only if the workloads and claims that it has changed are ready."""

from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.machine_tool.waiting import wait_until
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests.steps import Manifests
from tests.support.provisioner.manifests.user_manifests import CLAIM, PODS, SPACE, Site, build
from tests.support.provisioner.manifests.user_manifests import site as site

LATE = build(
    "StorageClass", "late", "storage.k8s.io/v1", provisioner="a.org/b", volumeBindingMode="WaitForFirstConsumer"
)


def build_pods(**fields: object) -> Object:
    return PODS | {"template": PODS["template"] | {"spec": PODS["template"]["spec"] | fields}}


def build_job(name: str, annotations: dict[str, str], **fields: object) -> Object:
    template = build_pods(restartPolicy="Never")["template"] | {"metadata": {"annotations": annotations}}
    return build("Job", name, "batch/v1", spec={"template": template, **fields})


def test_each_deployment_fails_with_the_cause_until_it_is_gone(site: Site) -> None:
    claim = build("PersistentVolumeClaim", "uploads", spec=CLAIM | {"storageClassName": "missing"})
    web = build("Deployment", "web", "apps/v1", spec=build_pods(nodeSelector={"disk": "fast"}))
    sources = [site.write(SPACE, claim, wait=None, timeout_s=2), site.write_chart(web, wait=None, timeout_s=2)]
    manifests = Manifests(Path(site.cluster.kubeconfig), sources)
    causes = r"(?s)uploads in shop is not ready.*Pending.*web in shop is not ready.*Pod/web-.*node affinity/selector"
    with pytest.raises(ProvisioningError, match=causes):
        manifests.apply(prune=False)
    assert manifests.plan() == []
    with pytest.raises(ProvisioningError, match=causes):
        manifests.wait()

    (node,) = site.api.list_items("/api/v1/nodes")
    path = f"/api/v1/nodes/{node['metadata']['name']}"
    site.api.request("PATCH", path, {"metadata": {"labels": {"disk": "fast"}}})
    site.deploy(site.write(SPACE), site.write_chart(web, wait=None))
    assert site.api.get(web)["status"]["availableReplicas"] == 1

    site.api.request("PATCH", path, {"metadata": {"labels": {"disk": None}}})
    site.api.request("DELETE", "/api/v1/namespaces/shop/pods?gracePeriodSeconds=0")
    assert wait_until(lambda: site.api.get(web)["status"].get("unavailableReplicas"), 30, 0.25)
    site.deploy(site.write(SPACE), site.write_chart(web, wait=None, timeout_s=1))  # it has not changed


def test_resting_objects_are_no_failure_but_a_failed_job_is(site: Site) -> None:
    never = build_pods(nodeSelector={"disk": "none"})
    resting = [
        build("PersistentVolumeClaim", "unused", spec=CLAIM | {"storageClassName": "late"}),
        build("Deployment", "zero", "apps/v1", spec=never | {"replicas": 0}),
        build("Deployment", "paused", "apps/v1", spec=never | {"paused": True}),
        build("StatefulSet", "zero", "apps/v1", spec=never | {"replicas": 0}),
        build("DaemonSet", "nowhere", "apps/v1", spec=never),
        build("DaemonSet", "manual", "apps/v1", spec=PODS | {"updateStrategy": {"type": "OnDelete"}}),
        build("StatefulSet", "db", "apps/v1", spec=PODS),
        build_job("suspended", {}, suspend=True),
    ]
    first = site.write(SPACE, LATE, *resting, wait=None, timeout_s=30)
    site.deploy(first)
    failing = build_job("migrate", {"k8sfromscratch.io/simulated-exit-code": "3"}, backoffLimit=0)
    with pytest.raises(ProvisioningError, match=r"(?s)Job/migrate in shop is not ready.*exit code 3"):
        site.deploy(first, site.write(failing, wait=None))


def test_a_container_that_ends_soon_after_its_start_is_not_ready(site: Site) -> None:
    annotations = {"k8sfromscratch.io/simulated-exit-code": "7", "k8sfromscratch.io/simulated-run-s": "2"}
    template = PODS["template"] | {"metadata": PODS["template"]["metadata"] | {"annotations": annotations}}
    web = build("Deployment", "web", "apps/v1", spec=PODS | {"template": template})
    with pytest.raises(ProvisioningError, match=r"(?s)web in shop is not ready.*exit code 7"):
        site.deploy(site.write(SPACE, web, wait=None, timeout_s=2))
