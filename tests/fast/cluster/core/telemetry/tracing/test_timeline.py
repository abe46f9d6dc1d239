"""The steps that follow from the request of a command, and what they have in common with other changes of a cluster."""

from typing import Any

import pytest

from k8sfromscratch.core.telemetry.tracing.otlp import build_export
from k8sfromscratch.core.telemetry.tracing.server_timing import ServerStep, format_server_timing, parse_server_timing
from k8sfromscratch.core.telemetry.tracing.spans import build_spans
from k8sfromscratch.core.telemetry.tracing.timeline import Step, Timeline
from k8sfromscratch.core.telemetry.tracing.traceparent import TraceParent, parse_traceparent

TRACE, SPAN = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


def build(kind: str, name: str, owner: str = "", **fields: Any) -> dict[str, Any]:
    """Returns an object whose uid is its name. `owner` is KIND/NAME."""
    kind_of_owner, _, owner_name = owner.partition("/")
    reference = {"kind": kind_of_owner, "name": owner_name, "uid": owner_name, "controller": True}
    metadata = {"name": name, "uid": name, "ownerReferences": [reference] if owner else []}
    return {"kind": kind, "metadata": {**metadata, **fields.pop("metadata", {})}, **fields}


def ready(*types: str) -> dict[str, Any]:
    return {"conditions": [{"type": kind, "status": "True"} for kind in types]}


DEPLOYMENT = build("Deployment", "web", spec={"replicas": 1}, status={})
COMPLETE = {
    **DEPLOYMENT,
    "status": {"observedGeneration": 0, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
}
REPLICA_SET = build("ReplicaSet", "web-1", "Deployment/web", spec={"replicas": 1}, status={"observedGeneration": 0})
READY_SET = {**REPLICA_SET, "status": {"observedGeneration": 0, "readyReplicas": 1}}
POD = build("Pod", "web-1-a", "ReplicaSet/web-1", spec={}, status={"phase": "Pending"})
BOUND = {**POD, "spec": {"nodeName": "n1"}}
RUNNING = {
    **BOUND,
    "status": {
        **ready("PodReadyToStartContainers", "Ready"),
        "phase": "Running",
        "containerStatuses": [{"name": "c", "state": {"running": {}}}],
    },
}
REQUEST = Step("apiserver", "POST deployments: 201", 0.0, 0.1)


def summarize(steps: list[Step]) -> list[tuple[str, str, float]]:
    return [(step.component, step.text, round(step.duration_s, 3)) for step in steps]


def test_a_deployment_until_its_pod_is_ready() -> None:
    timeline = Timeline()
    timeline.add_request(REQUEST, "web")
    timeline.observe(None, DEPLOYMENT, 0.1)
    for at_s, old, new in (
        (0.2, None, REPLICA_SET),
        (0.4, None, POD),
        (0.7, POD, BOUND),
        (1.7, BOUND, RUNNING),
        (1.8, REPLICA_SET, READY_SET),
    ):
        timeline.observe(old, new, at_s)
        assert timeline.find_unfinished()
    timeline.observe(DEPLOYMENT, COMPLETE, 1.9)
    assert timeline.find_unfinished() == []
    assert summarize(timeline.steps) == [
        ("apiserver", "POST deployments: 201", 0.1),
        ("deployment controller", "creates ReplicaSet web-1", 0.1),
        ("replicaset controller", "creates Pod web-1-a", 0.2),
        ("scheduler", "assigns Pod web-1-a to n1", 0.3),
        ("kubelet n1", "has created the network of Pod web-1-a", 1.0),
        ("kubelet n1", "starts container c of Pod web-1-a", 0.0),
        ("kubelet n1", "Pod web-1-a is ready", 0.0),
        ("deployment controller", "Deployment web is complete", 0.2),
    ]


def test_changes_can_arrive_before_the_response_to_the_request() -> None:
    timeline = Timeline()
    assert timeline.observe(None, build("Pod", "other", spec={}, status={}), 0.01) == []
    assert timeline.observe(None, DEPLOYMENT, 0.05) == []
    assert timeline.observe(None, REPLICA_SET, 0.07) == []
    assert [step.text for step in timeline.add_request(REQUEST, "web")] == [REQUEST.text, "creates ReplicaSet web-1"]


def test_a_deletion_ends_when_the_dependents_are_gone() -> None:
    timeline = Timeline()
    for obj in (COMPLETE, READY_SET, RUNNING):
        timeline.add_present(obj)
    timeline.observe(COMPLETE, None, 0.1)
    timeline.add_request(Step("apiserver", "DELETE web: 200", 0.0, 0.1), "web")
    assert timeline.find_unfinished() == ["ReplicaSet web-1"]
    timeline.observe(READY_SET, None, 0.2)
    assert timeline.find_unfinished() == ["Pod web-1-a"]
    stopping = {**RUNNING, "metadata": {**RUNNING["metadata"], "deletionTimestamp": "2026-01-01T00:00:00Z"}}
    timeline.observe(RUNNING, stopping, 0.3)
    timeline.observe(stopping, None, 2.3)
    assert timeline.find_unfinished() == []
    assert summarize(timeline.steps)[1:] == [
        ("apiserver", "Deployment web is deleted", 0.0),
        ("garbage collector", "ReplicaSet web-1 is deleted", 0.1),
        ("kubelet n1", "stops Pod web-1-a", 0.1),
        ("kubelet n1", "Pod web-1-a is deleted", 2.0),
    ]


@pytest.mark.parametrize(
    ("status", "text"),
    [
        ({"waiting": {"reason": "ImagePullBackOff"}}, "container c of Pod web-1-a: ImagePullBackOff"),
        ({"terminated": {"exitCode": 3}}, "container c of Pod web-1-a has ended with exit code 3"),
    ],
)
def test_problems_of_containers_are_steps(status: dict[str, Any], text: str) -> None:
    timeline = Timeline()
    timeline.add_request(REQUEST, "web-1-a")
    failed = {**BOUND, "status": {"phase": "Pending", "containerStatuses": [{"name": "c", "state": status}]}}
    (step,) = timeline.observe(BOUND, failed, 0.2)
    assert (step.text, step.is_problem) == (text, True)
    assert timeline.observe(failed, failed, 0.3) == []


def test_warnings_and_pulled_images_come_from_events() -> None:
    timeline = Timeline()
    timeline.add_request(REQUEST, "web-1-a")

    def observe(kind: str, reason: str, message: str, uid: str = "web-1-a") -> list[str]:
        subject = {"kind": "Pod", "name": "web-1-a", "uid": uid}
        event = {"kind": "Event", "metadata": {"uid": reason}, "involvedObject": subject, "type": kind}
        source = {"component": "kubelet", "host": "n1"}
        steps = timeline.observe(None, {**event, "reason": reason, "message": message, "source": source}, 0.2)
        return [f"{step.component}: {step.text}" for step in steps]

    assert observe("Warning", "FailedMount", "no secret") == ["kubelet n1: Pod web-1-a: FailedMount: no secret"]
    assert observe("Normal", "Pulled", 'Successfully pulled image "nginx" in 1.2s') == [
        'kubelet n1: Successfully pulled image "nginx" in 1.2s'
    ]
    assert observe("Normal", "Started", "Started container c") == []
    assert observe("Warning", "FailedMount", "of another pod", uid="x") == []


def test_steps_become_spans() -> None:
    request = REQUEST._replace(details=[ServerStep("etcd", 0.02, 0.03)])
    ids = iter("abc")
    spans = list(build_spans("kubectl apply", TRACE, SPAN, 10**9, [request], lambda: next(ids)))
    assert [(span.name, span.span, span.parent, span.start_ns, span.end_ns) for span in spans] == [
        ("kubectl apply", SPAN, "", 10**9, 1_100_000_000),
        ("POST deployments: 201", "a", SPAN, 10**9, 1_100_000_000),
        ("etcd", "b", "a", 1_020_000_000, 1_050_000_000),
    ]
    exported = build_export(spans)["resourceSpans"]
    services = [resource["resource"]["attributes"][0]["value"]["stringValue"] for resource in exported]
    assert services == ["kfs trace", "apiserver"]


def test_server_timing_survives_its_format() -> None:
    steps = [ServerStep("authentication", 0.0, 0.001), ServerStep("etcd", 0.002, 0.0125)]
    assert parse_server_timing(format_server_timing(steps)) == steps
    assert parse_server_timing("cache;desc=hit, db;dur=5") == [ServerStep("db", 0.0, 0.005)]


@pytest.mark.parametrize(
    ("text", "parent"),
    [
        (f"00-{TRACE}-{SPAN}-01", TraceParent(TRACE, SPAN)),
        (f"00-{TRACE}-{SPAN}-00", TraceParent(TRACE, SPAN, False)),
        (f"01-{TRACE}-{SPAN}-01-later", TraceParent(TRACE, SPAN)),
        (f"00-{TRACE}-{SPAN}-01-later", None),
        (f"ff-{TRACE}-{SPAN}-01", None),
        (f"00-{'0' * 32}-{SPAN}-01", None),
        ("", None),
    ],
)
def test_traceparent(text: str, parent: TraceParent | None) -> None:
    assert parse_traceparent(text) == parent
    if parent is not None and text.startswith("00"):
        assert str(parent) == text
