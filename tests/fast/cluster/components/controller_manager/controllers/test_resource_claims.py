"""ResourceClaims in a cluster: created from templates, released after their last pod."""

import asyncio

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.errors import Invalid
from k8sfromscratch.api.registry import (
    CLUSTER_ROLE_BINDINGS,
    CLUSTER_ROLES,
    DEVICE_CLASSES,
    DEVICE_TAINT_RULES,
    PODS,
    RESOURCE_CLAIM_TEMPLATES,
    RESOURCE_CLAIMS,
    RESOURCE_SLICES,
    VALIDATING_ADMISSION_POLICIES,
    VALIDATING_ADMISSION_POLICY_BINDINGS,
)
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.components.scheduler.loop import SchedulerOptions
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.scheduling.profile import Profile
from tests.support.cluster.controller_manager.fixtures import select_controllers

CONTROLLERS = select_controllers("resourceclaim-controller", "device-taint-eviction-controller", "nodelifecycle")
CLAIM = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu.example.com"}}]}}
FINALIZER = "resource.kubernetes.io/delete-protection"


def pod_with(**source):
    containers = [{"name": "c", "image": "i", "resources": {"claims": [{"name": "gpu"}]}}]
    return {"containers": containers, "resourceClaims": [{"name": "gpu", **source}]}


def count(registry, status):
    """Returns how many claims a component has created for pods."""
    labels = {"status": status, "admin_access": "false", "owner_api_group": "", "owner_api_kind": "Pod"}
    return registry.get_sample_value("dynamic_resource_allocation_resourceclaim_creates_total", labels)


async def reject_bindings(cluster):
    """No pod gets a node until the object `no-binding` is deleted."""
    rules = [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods/binding"]}]
    policy = {"matchConstraints": {"resourceRules": rules}, "validations": [{"expression": "false"}]}
    await cluster.apply(VALIDATING_ADMISSION_POLICIES, "no-binding", policy)
    binding = {"policyName": "no-binding", "validationActions": ["Deny"]}
    await cluster.apply(VALIDATING_ADMISSION_POLICY_BINDINGS, "no-binding", binding)


def test_a_claim_from_a_template_lives_as_long_as_its_pod(play):
    async def story(cluster):
        await cluster.apply(PODS, "job", pod_with(resourceClaimTemplateName="one-gpu"))
        await cluster.until(lambda: failed(cluster))
        await cluster.apply(RESOURCE_CLAIM_TEMPLATES, "one-gpu", {"spec": CLAIM})
        pod = await cluster.until(lambda: recorded(cluster))
        (status,) = pod["status"]["resourceClaimStatuses"]
        claim = await cluster.get(RESOURCE_CLAIMS, status["resourceClaimName"])
        assert claim["metadata"]["name"].startswith("job-gpu-")
        assert claim["metadata"]["ownerReferences"][0]["name"] == "job"
        assert len(await cluster.every(RESOURCE_CLAIMS)) == 1
        assert count(cluster.controller_metrics, "success") == 1
        labels = {"allocated": "false", "admin_access": "false", "source": "resource_claim_template"}
        present = "dynamic_resource_allocation_resource_claims"
        assert cluster.controller_metrics.get_sample_value(present, labels) == 1
        await cluster.client.delete(PODS, "job", "default", grace_period_s=0)
        await cluster.until(lambda: no_claims(cluster))

    async def failed(cluster):
        return "FailedResourceClaimCreation" in await cluster.reasons("job")

    async def recorded(cluster):
        pod = await cluster.get(PODS, "job")
        return pod if pod["status"].get("resourceClaimStatuses") else None

    async def no_claims(cluster):
        return not await cluster.every(RESOURCE_CLAIMS)

    play(story, options=select_controllers("resourceclaim-controller", "nodelifecycle", "garbagecollector"))


def test_pods_get_devices_and_release_them(play):
    """The node has one device. The second pod gets it when the first one has ended."""

    async def story(cluster):
        pool = {"name": "n1-1", "resourceSliceCount": 1}
        await cluster.apply(DEVICE_CLASSES, "gpu.example.com", {})
        await cluster.apply(RESOURCE_CLAIM_TEMPLATES, "one-gpu", {"spec": CLAIM})
        await cluster.apply(RESOURCE_CLAIMS, "shared", CLAIM)
        await cluster.apply(PODS, "first", pod_with(resourceClaimName="shared"))
        await cluster.until(lambda: refused(cluster, "first"))
        slice_spec = {"driver": "gpu.example.com", "nodeName": "n1-1", "pool": pool, "devices": [{"name": "gpu-0"}]}
        await cluster.apply(RESOURCE_SLICES, "n1-1-gpu", slice_spec)
        first = await cluster.until(lambda: running(cluster, "first"))
        claim = await cluster.get(RESOURCE_CLAIMS, "shared")
        (result,) = claim["status"]["allocation"]["devices"]["results"]
        assert (result["pool"], result["device"]) == ("n1-1", "gpu-0")
        assert [consumer["uid"] for consumer in claim["status"]["reservedFor"]] == [first["metadata"]["uid"]]
        assert claim["metadata"]["finalizers"] == [FINALIZER]

        await cluster.apply(PODS, "second", pod_with(resourceClaimTemplateName="one-gpu"))
        assert "cannot allocate all claims" in await cluster.until(lambda: refused(cluster, "second"))
        await cluster.client.delete(PODS, "first", "default", grace_period_s=0)
        assert await cluster.until(lambda: running(cluster, "second"))
        claim = await cluster.get(RESOURCE_CLAIMS, "shared")
        assert not claim["metadata"].get("finalizers")
        assert not claim["status"].get("allocation")

    async def refused(cluster, name):
        pod = await cluster.get(PODS, name)
        conditions = pod["status"].get("conditions") or ()
        return next((c["message"] for c in conditions if c["type"] == "PodScheduled" and c["status"] == "False"), "")

    async def running(cluster, name):
        pod = await cluster.get(PODS, name)
        return pod if pod["status"]["phase"] == "Running" else None

    play(story, nodes=1, options=CONTROLLERS)


def test_drivers_report_only_about_their_own_devices(play):
    """The service account of a driver needs the permission for `resourceclaims/driver`, and its pod's node counts."""

    async def story(cluster):
        spec = {"driver": "gpu.example.com", "pool": {"name": "n1-1", "resourceSliceCount": 1}, "nodeName": "n1-1"}
        await cluster.apply(RESOURCE_SLICES, "n1-1-gpu", {**spec, "devices": [{"name": "gpu-0"}]})
        await cluster.apply(DEVICE_CLASSES, "gpu.example.com", {})
        other = {**spec, "driver": "nic.example.com", "devices": [{"name": "gpu-0"}]}
        await cluster.apply(RESOURCE_SLICES, "n1-1-nic", other)
        both = {"name": "gpu", "exactly": {"deviceClassName": "gpu.example.com", "count": 2}}
        await cluster.apply(RESOURCE_CLAIMS, "shared", {"devices": {"requests": [both]}})
        await cluster.apply(PODS, "app", pod_with(resourceClaimName="shared"))
        await cluster.until(lambda: allocated(cluster))
        group = ["resource.k8s.io"]
        driver = {"verbs": ["associated-node:update"], "resources": ["resourceclaims/driver"]}
        rules = [
            {"apiGroups": group, "verbs": ["update"], "resources": ["resourceclaims/status"]},
            {"apiGroups": group, **driver, "resourceNames": ["gpu.example.com"]},
        ]
        await cluster.apply(CLUSTER_ROLES, "driver", rules=rules)
        subjects = [{"kind": "ServiceAccount", "name": "driver", "namespace": "default"}]
        reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "driver"}
        await cluster.apply(CLUSTER_ROLE_BINDINGS, "driver", subjects=subjects, roleRef=reference)
        for node, name, problem in (
            ("n2-1", "gpu.example.com", "changing status.devices requires"),
            ("n1-1", "nic.example.com", "changing status.devices requires"),
            ("n1-1", "gpu.example.com", ""),
        ):
            assert problem in await report(cluster, node, name)
        claim = await cluster.get(RESOURCE_CLAIMS, "shared")
        assert [device["device"] for device in claim["status"]["devices"]] == ["gpu-0"]
        assert "changing status.allocation or status.reservedFor" in await report(cluster, "n1-1", "", reservedFor=[])

    async def allocated(cluster):
        return (await cluster.get(RESOURCE_CLAIMS, "shared")).get("status", {}).get("allocation")

    async def report(cluster, node, driver, **status):
        """Reports as the driver on a node. Returns the error, or an empty text."""
        extra = {"authentication.kubernetes.io/node-name": (node,)}
        client = cluster.acting_as(UserInfo("system:serviceaccount:default:driver", extra=extra))
        claim = await cluster.get(RESOURCE_CLAIMS, "shared")
        devices = [{"driver": driver, "pool": "n1-1", "device": "gpu-0"}] if driver else claim["status"]["devices"]
        changed = {**claim, "status": {**claim["status"], "devices": devices, **status}}
        try:
            await client.update(RESOURCE_CLAIMS, changed, subresource="status")
        except Invalid as error:
            return error.message
        return ""

    play(story, nodes=1, options=CONTROLLERS)


def test_a_claim_follows_its_pod_to_another_node(play):
    """An idle claim with devices of the wrong node gets others. A pod that cannot be bound does not reserve it."""

    async def story(cluster):
        await cluster.apply(DEVICE_CLASSES, "gpu.example.com", {})
        for node in ("n1-1", "n2-1"):
            devices, pool = [{"name": "gpu-0"}], {"name": node, "resourceSliceCount": 1}
            spec = {"driver": "gpu.example.com", "nodeName": node, "pool": pool, "devices": devices}
            await cluster.apply(RESOURCE_SLICES, node, spec)
        claim = await cluster.apply(RESOURCE_CLAIMS, "shared", CLAIM)
        result = {"request": "gpu", "driver": "gpu.example.com", "pool": "n1-1", "device": "gpu-0"}
        fields = [{"key": "metadata.name", "operator": "In", "values": ["n1-1"]}]
        allocation = {
            "devices": {"results": [result]},
            "nodeSelector": {"nodeSelectorTerms": [{"matchFields": fields}]},
        }
        await cluster.client.update(
            RESOURCE_CLAIMS, {**claim, "status": {"allocation": allocation}}, subresource="status"
        )

        await reject_bindings(cluster)
        pod = pod_with(resourceClaimName="shared")
        await cluster.apply(PODS, "app", {**pod, "nodeSelector": {"kubernetes.io/hostname": "n2-1"}})
        await cluster.until(lambda: moved(cluster))
        await cluster.client.delete(VALIDATING_ADMISSION_POLICY_BINDINGS, "no-binding")
        await cluster.until(lambda: reserved(cluster), timeout_s=120)

    async def moved(cluster):
        status = (await cluster.get(RESOURCE_CLAIMS, "shared"))["status"]
        results = (status.get("allocation") or {"devices": {"results": []}})["devices"]["results"]
        return [result["pool"] for result in results] == ["n2-1"] and not status.get("reservedFor")

    async def reserved(cluster):
        status = (await cluster.get(RESOURCE_CLAIMS, "shared"))["status"]
        return status.get("reservedFor") and (await cluster.get(PODS, "app"))["status"]["phase"] == "Running"

    play(story, options=CONTROLLERS)


def test_extended_resources_come_from_devices(play):
    """A device class provides `example.com/gpu`. The pod has no claim of its own."""

    async def story(cluster):
        container = {"name": "c", "image": "i", "resources": {"limits": {"example.com/gpu": "1"}}}
        await cluster.apply(PODS, "first", {"containers": [container]})
        assert "Insufficient example.com/gpu" in await cluster.until(lambda: refused(cluster, "first"))
        pool = {"name": "n1-1", "resourceSliceCount": 1}
        slice_spec = {"driver": "gpu.example.com", "nodeName": "n1-1", "pool": pool, "devices": [{"name": "gpu-0"}]}
        await cluster.apply(RESOURCE_SLICES, "n1-1-gpu", slice_spec)
        await reject_bindings(cluster)
        await cluster.apply(DEVICE_CLASSES, "gpu", {"extendedResourceName": "example.com/gpu"})
        (created,) = await cluster.until(lambda: cluster.every(RESOURCE_CLAIMS))
        await cluster.until(lambda: is_gone(cluster, created["metadata"]["name"]))
        await cluster.client.delete(VALIDATING_ADMISSION_POLICY_BINDINGS, "no-binding")
        await cluster.until(lambda: running(cluster, "first"))
        status = (await cluster.get(PODS, "first"))["status"]["extendedResourceClaimStatus"]
        mapping = {"containerName": "c", "resourceName": "example.com/gpu", "requestName": "container-0-request-0"}
        assert status["requestMappings"] == [mapping]
        claim = await cluster.get(RESOURCE_CLAIMS, status["resourceClaimName"])
        assert claim["metadata"]["name"].startswith("first-extended-resources-")
        assert count(cluster.scheduler_metrics, "success") >= 2, "the first one was deleted"
        labels = {"allocated": "true", "admin_access": "false", "source": "extended_resource"}
        present = "dynamic_resource_allocation_resource_claims"
        assert cluster.controller_metrics.get_sample_value(present, labels) == 1
        assert claim["status"]["allocation"]["devices"]["results"][0]["device"] == "gpu-0"

        container["resources"]["limits"] = {"deviceclass.resource.kubernetes.io/gpu": "1"}
        await cluster.apply(PODS, "second", {"containers": [container]})
        assert "cannot allocate all claims" in await cluster.until(lambda: refused(cluster, "second"))
        await cluster.client.delete(PODS, "first", "default", grace_period_s=0)
        await cluster.until(lambda: running(cluster, "second"))
        assert len(await cluster.every(RESOURCE_CLAIMS)) == 1

    async def is_gone(cluster, name):
        return await cluster.get(RESOURCE_CLAIMS, name) is None

    async def refused(cluster, name):
        condition = condition_of(await cluster.get(PODS, name), "PodScheduled")
        return condition["message"] if condition and condition["status"] == "False" else ""

    async def running(cluster, name):
        return (await cluster.get(PODS, name))["status"]["phase"] == "Running"

    play(story, nodes=1, options=select_controllers("resourceclaim-controller", "nodelifecycle", "garbagecollector"))


def test_pods_wait_until_their_devices_are_attached(play):
    """A driver fails to attach the first device. The second attempt succeeds."""

    async def story(cluster):
        device = {"name": "gpu-0", "bindingConditions": ["Attached"], "bindingFailureConditions": ["Failed"]}
        pool = {"name": "fabric", "resourceSliceCount": 1}
        spec = {
            "driver": "gpu.example.com",
            "allNodes": True,
            "pool": pool,
            "devices": [{**device, "bindsToNode": True}],
        }
        await cluster.apply(DEVICE_CLASSES, "gpu.example.com", {})
        await cluster.apply(RESOURCE_SLICES, "fabric", spec)
        await cluster.apply(RESOURCE_CLAIMS, "shared", CLAIM)
        await cluster.apply(PODS, "app", pod_with(resourceClaimName="shared"))
        first = await cluster.until(lambda: reserved(cluster))
        await report(cluster, first, {"type": "Failed", "reason": "NoPort", "message": "no free port"})
        await cluster.until(lambda: refused(cluster))
        second = await cluster.until(lambda: reserved(cluster))
        assert "devices" not in second["status"]
        assert not (await cluster.get(PODS, "app"))["spec"].get("nodeName")
        await report(cluster, second, {"type": "Attached", "reason": "Done", "message": ""})
        await cluster.until(lambda: running(cluster))
        assert "BindingConditionsPending" in await cluster.reasons("app")

    async def reserved(cluster):
        claim = await cluster.get(RESOURCE_CLAIMS, "shared")
        return claim if claim.get("status", {}).get("reservedFor") else None

    async def report(cluster, claim, condition):
        (result,) = claim["status"]["allocation"]["devices"]["results"]
        dated = {**condition, "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}
        device = {key: result[key] for key in ("driver", "pool", "device")} | {"conditions": [dated]}
        changed = {**claim, "status": {**claim["status"], "devices": [device]}}
        await cluster.client.update(RESOURCE_CLAIMS, changed, subresource="status")

    async def refused(cluster):
        condition = condition_of(await cluster.get(PODS, "app"), "PodScheduled") or {}
        return 'claim shared binding failed: reason=NoPort, message="no free port"' in condition.get("message", "")

    async def running(cluster):
        return (await cluster.get(PODS, "app"))["status"]["phase"] == "Running"

    play(story, options=CONTROLLERS)


def test_a_profile_limits_the_time_in_which_devices_are_attached(play):
    async def story(cluster):
        devices = [{"name": "gpu-0", "bindingConditions": ["Attached"], "bindingFailureConditions": ["Failed"]}]
        pool = {"name": "fabric", "resourceSliceCount": 1}
        spec = {"driver": "gpu.example.com", "allNodes": True, "pool": pool, "devices": devices}
        await cluster.apply(DEVICE_CLASSES, "gpu.example.com", {})
        await cluster.apply(RESOURCE_SLICES, "fabric", spec)
        await cluster.apply(RESOURCE_CLAIMS, "shared", CLAIM)
        await cluster.apply(PODS, "app", {**pod_with(resourceClaimName="shared"), "schedulerName": "impatient"})
        options = SchedulerOptions((Profile("impatient", device_timeout_s=5.0),))
        scheduler = asyncio.create_task(run_scheduler(cluster.client, cluster.env, options))
        await cluster.until(lambda: late(cluster), timeout_s=30)
        scheduler.cancel()

    async def late(cluster):
        condition = condition_of(await cluster.get(PODS, "app"), "PodScheduled") or {}
        return "claim shared binding timeout" in condition.get("message", "")

    play(story, options=CONTROLLERS)


def test_pods_leave_tainted_devices(play):
    """A rule without an effect reports what it would do. NoExecute evicts the pod, unless its claim tolerates it."""

    async def story(cluster):
        devices = [{"name": "gpu-0"}, {"name": "gpu-1"}]
        pool = {"name": "n1-1", "resourceSliceCount": 1}
        slice_spec = {"driver": "gpu.example.com", "nodeName": "n1-1", "pool": pool, "devices": devices}
        await cluster.apply(DEVICE_CLASSES, "gpu.example.com", {})
        await cluster.apply(RESOURCE_SLICES, "n1-1-gpu", slice_spec)
        request = {"deviceClassName": "gpu.example.com"}
        tolerations = [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 100}]
        for name, exactly in {"strict": request, "patient": {**request, "tolerations": tolerations}}.items():
            await cluster.apply(RESOURCE_CLAIMS, name, {"devices": {"requests": [{"name": "gpu", "exactly": exactly}]}})
            await cluster.apply(PODS, name, pod_with(resourceClaimName=name))
            await cluster.until(lambda name=name: running(cluster, name))

        taint = {"key": "example.com/broken", "effect": "None"}
        spec = {"deviceSelector": {"driver": "gpu.example.com"}, "taint": taint}
        rule = await cluster.apply(DEVICE_TAINT_RULES, "broken", spec)
        assert rule["spec"]["taint"]["timeAdded"]
        condition = await cluster.until(lambda: reported(cluster, "NoEffect"))
        assert condition["message"].startswith(
            "2 published devices selected. 2 allocated devices selected. 2 pods would be evicted in 1 namespace if"
        )
        spec["taint"] = {**taint, "effect": "NoExecute"}
        rule = await cluster.get(DEVICE_TAINT_RULES, "broken")
        changed = await cluster.client.update(DEVICE_TAINT_RULES, {**rule, "spec": spec})
        assert changed["metadata"]["generation"] == 2
        await cluster.until(lambda: gone(cluster, "strict"))
        condition = await cluster.until(lambda: reported(cluster, "PodsPendingEviction"))
        assert condition["status"] == "True"
        assert condition["message"] in (
            "1 pod needs to be evicted in 1 namespace. 1 pod evicted since starting the controller.",
            "2 pods need to be evicted in 1 namespace.",
        )
        assert await running(cluster, "patient")
        await cluster.until(lambda: gone(cluster, "patient"), timeout_s=120)
        condition = await cluster.until(lambda: reported(cluster, "Completed"))
        assert condition["message"] == "2 pods evicted since starting the controller."
        assert "DeviceTaintManagerEviction" in await cluster.reasons("strict")

    async def running(cluster, name):
        pod = await cluster.get(PODS, name)
        return pod["status"]["phase"] == "Running"

    async def gone(cluster, name):
        return await cluster.get(PODS, name) is None

    async def reported(cluster, reason):
        condition = condition_of(await cluster.get(DEVICE_TAINT_RULES, "broken"), "EvictionInProgress")
        return condition if condition and condition["reason"] == reason else None

    play(story, nodes=1, options=CONTROLLERS)
