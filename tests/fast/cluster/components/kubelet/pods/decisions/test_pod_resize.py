"""In-place resize: which resizes a node allocates, and what happens to running containers."""

from typing import Any

import pytest

from k8sfromscratch.components.kubelet.decisions.resize import (
    PendingResize,
    allocate,
    allocated_resources,
    desired_resources,
    list_outdated,
    with_resources,
)
from k8sfromscratch.components.kubelet.pods.decisions.report import Report
from k8sfromscratch.components.kubelet.pods.decisions.status import build_pod_status
from k8sfromscratch.components.kubelet.pods.decisions.status_patch import build_status_patch
from k8sfromscratch.core.containers.runtime_state import Health
from tests.support.fakes.pod_machine import PodMachine, make_pod

NODE = {"metadata": {"name": "n1"}, "status": {"allocatable": {"cpu": "4", "memory": "8Gi"}}}


def cpu(amount: str, **fields: Any) -> dict[str, Any]:
    return {"name": "app", "resources": {"requests": {"cpu": amount}}, **fields}


def named(uid: str, amount: str, **spec: Any) -> dict[str, Any]:
    pod = make_pod(cpu(amount), **spec)
    return {**pod, "metadata": {**pod["metadata"], "name": uid, "uid": uid}}


def resized(pod: dict[str, Any], resources: dict[str, Any]) -> dict[str, Any]:
    return with_resources(pod, {"app": resources})


# Allocation


def test_resizes_are_allocated_by_their_importance_while_there_is_room() -> None:
    present = {uid: desired_resources(named(uid, "1")) for uid in ("low", "high", "less")}
    pods = [named("low", "2"), named("high", "2", priority=5), named("less", "500m")]
    changed, pending = allocate(NODE, pods, present)
    assert changed == {uid: desired_resources(pod) for uid, pod in zip(("high", "less"), pods[1:], strict=True)}
    assert pending == {
        "low": PendingResize(
            "Deferred", "Node didn't have enough resource: cpu, requested: 2000, used: 2500, capacity: 4000"
        )
    }


def test_a_resize_beyond_the_node_is_infeasible() -> None:
    changed, pending = allocate(NODE, [named("a", "5")], {"a": desired_resources(named("a", "1"))})
    assert changed == {}
    assert pending["a"] == PendingResize(
        "Infeasible", "Node didn't have enough capacity: cpu, requested: 5000, capacity: 4000"
    )


def test_exclusive_processors_of_a_pod_cannot_change() -> None:
    """The static CPU policy assigns processors only to new pods."""

    def guaranteed(cpu: str, memory: str) -> dict[str, Any]:
        amounts = {"cpu": cpu, "memory": memory}
        return resized(named("a", cpu), {"requests": amounts, "limits": amounts})

    present = {"a": desired_resources(guaranteed("1", "1Gi"))}
    assert allocate(NODE, [guaranteed("2", "1Gi")], present, ["cpu"]) == (
        {},
        {
            "a": PendingResize(
                "Infeasible", 'Resize is infeasible for Guaranteed Pods alongside CPU Manager policy "static"'
            )
        },
    )
    assert allocate(NODE, [guaranteed("1", "2Gi")], present, ["cpu"])[1] == {}
    burstable = named("b", "2")
    assert allocate(NODE, [burstable], {"b": desired_resources(named("b", "1"))}, ["cpu"])[1] == {}


def test_a_smaller_request_is_allocated_on_an_overcommitted_node() -> None:
    present = {uid: desired_resources(named(uid, "4")) for uid in ("a", "b")}
    changed, _ = allocate(NODE, [named("a", "3"), named("b", "4")], present)
    assert list(changed) == ["a"]


def test_a_restarted_kubelet_reads_the_allocated_resources_from_the_status() -> None:
    machine = PodMachine(make_pod(cpu("1")))
    machine.settle()
    machine.publish()
    pending = resized(machine.pod, {"requests": {"cpu": "3"}})
    assert allocated_resources(pending) == {"app": {"requests": {"cpu": "1"}}}
    assert allocated_resources(machine.pod) == desired_resources(machine.pod)
    assert allocated_resources(make_pod(cpu("2"))) == {"app": {"requests": {"cpu": "2"}}}


# Containers


@pytest.mark.parametrize(
    ("own", "applied", "is_outdated"),
    [({}, {"memory": "64Mi"}, True), ({}, {"memory": "96Mi", "cpu": "1"}, False), ({"memory": "8Mi"}, {}, False)],
)
def test_an_inherited_limit_follows_the_resize_policy(own: dict, applied: dict, is_outdated: bool) -> None:
    policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
    app = {"name": "app", "resizePolicy": policy, "resources": {"limits": own}}
    machine = PodMachine(make_pod(app, resources={"limits": {"memory": "96Mi"}}))
    machine.settle()
    assert list_outdated(machine.pod, machine.runtime, {"limits": applied}) == ({"app-0"} if is_outdated else set())


def test_a_running_container_is_resized() -> None:
    machine = PodMachine(make_pod(cpu("1")))
    machine.settle()
    machine.pod = resized(machine.pod, {"requests": {"cpu": "2"}})
    assert machine.settle() == ["resize app"]
    assert machine.settle() == []


@pytest.mark.parametrize("policy", ["Always", "OnFailure"])
def test_a_container_with_this_policy_restarts_with_the_new_resources(policy: str) -> None:
    restart = [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}]
    machine = PodMachine(make_pod(cpu("1", resizePolicy=restart), restartPolicy=policy))
    machine.settle()
    machine.exit_code = 0
    machine.pod = resized(machine.pod, {"requests": {"cpu": "1", "memory": "1Gi"}})
    assert machine.settle() == ["resize app"]
    machine.pod = resized(machine.pod, {"requests": {"cpu": "2", "memory": "1Gi"}})
    assert machine.settle() == ["stop app 30s", "start app #1"]
    assert machine.status()["phase"] == "Running"


def test_a_container_that_fails_its_liveness_probe_restarts_although_it_exits_with_0() -> None:
    machine = PodMachine(make_pod("app", restartPolicy="OnFailure"))
    machine.settle()
    machine.exit_code = 0
    machine.health["app-0"] = Health(failed="Container app failed liveness probe")
    assert machine.settle()[:2] == ["stop app 30s", "start app #1"]


# Status


def status_of(machine: PodMachine, **fields: Any) -> dict[str, Any]:
    report = Report(machine.runtime, host_ips=("10.0.0.1",), **fields)
    return build_pod_status(machine.pod, report, machine.now)


def test_the_status_shows_allocated_and_applied_resources_and_the_resize() -> None:
    machine = PodMachine(make_pod(cpu("1")))
    machine.settle()
    machine.publish()
    old = desired_resources(machine.pod)
    machine.pod = resized(machine.pod, {"requests": {"cpu": "2"}})
    machine.pod["metadata"]["generation"] = 2

    pending = status_of(machine, allocated=old, pending_resize=PendingResize("Deferred", "no room"))
    (app,) = pending["containerStatuses"]
    assert (app["resources"], app["allocatedResources"]) == ({"requests": {"cpu": "1"}}, {"cpu": "1"})
    condition = pending["conditions"][-1]
    assert [condition[key] for key in ("type", "status", "reason", "message", "observedGeneration")] == [
        "PodResizePending", "True", "Deferred", "no room", 2,
    ]  # fmt: skip

    machine.pod = {**machine.pod, "status": pending}
    running = status_of(machine, resize_error="used")
    (app,) = running["containerStatuses"]
    assert (app["resources"], app["allocatedResources"]) == ({"requests": {"cpu": "1"}}, {"cpu": "2"})
    assert (running["conditions"][-1]["type"], running["conditions"][-1]["reason"]) == ("PodResizeInProgress", "Error")
    patch = build_status_patch(machine.pod, running)
    assert patch is not None
    assert {"$patch": "delete", "type": "PodResizePending"} in patch["status"]["conditions"]

    machine.settle()
    assert [c["type"] for c in status_of(machine)["conditions"] if "Resize" in c["type"]] == []


def test_the_status_shows_the_resources_of_the_whole_pod() -> None:
    machine = PodMachine(make_pod("app", resources={"requests": {"cpu": "2"}, "limits": {"cpu": "2"}}))
    machine.settle()
    old = {"requests": {"cpu": "1"}, "limits": {"cpu": "1"}}
    resizing, done = status_of(machine, applied_to_pod=old), status_of(machine)
    assert (resizing["resources"], resizing["allocatedResources"]) == (old, {"cpu": "2"})
    assert resizing["conditions"][-1]["type"] == "PodResizeInProgress"
    assert done["resources"] == machine.pod["spec"]["resources"]
    assert done["conditions"][-1]["type"] == "PodScheduled"
