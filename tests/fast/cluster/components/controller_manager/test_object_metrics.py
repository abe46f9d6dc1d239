"""The metrics for the default alerts."""

import json
from typing import Any

from prometheus_client.core import Metric

from k8sfromscratch.api.registry import CONFIG_MAPS, DEPLOYMENTS
from k8sfromscratch.components.controller_manager import object_metrics
from k8sfromscratch.core import watch_actions
from k8sfromscratch.core.lifecycle.renewal import EXPIRIES
from k8sfromscratch.core.watch_actions import Action
from tests.support.cluster.controller_manager.fixtures import Cluster, select_controllers, workload


def build(name: str, spec: Any = None, annotations: Any = None, **status: Any) -> dict[str, Any]:
    metadata = {"name": name, "namespace": "shop", "annotations": annotations or {}}
    return {"metadata": metadata, "spec": spec or {}, "status": status}


def list_samples(*families: Metric) -> list[tuple[Any, ...]]:
    return [(*sample.labels.values(), sample.value) for family in families for sample in family.samples]


def test_a_node_has_a_state_after_its_kubelet_has_reported() -> None:
    conditions = [{"type": "Ready", "status": "Unknown", "reason": "NodeUnreachable"}]
    expiries = {EXPIRIES: json.dumps({"late": "1970-01-01T00:02:00Z", "first": "1970-01-01T00:01:00Z"})}
    nodes = [
        build("dead", {"unschedulable": True}, expiries, conditions=conditions, addresses=[{}]),
        build("new", annotations={EXPIRIES: "[]"}, conditions=conditions),
    ]
    assert list_samples(*object_metrics.describe_nodes(nodes)) == [
        ("dead", "Unknown", "NodeUnreachable", 1),
        ("dead", 1),
        ("new", 0),
        ("dead", "first", 60),
    ]


def test_only_a_workload_that_wants_pods_and_has_none_is_down() -> None:
    workloads = {
        "StatefulSet": [
            build("down", {"replicas": 2}),
            build("degraded", {"replicas": 2}, readyReplicas=1),
            build("off", {"replicas": 0}),
        ],
        "DaemonSet": [
            build("down", desiredNumberScheduled=3, numberReady=0),
            build("up", desiredNumberScheduled=3, numberReady=1),
            build("nowhere", desiredNumberScheduled=0),
        ],
    }
    found = list_samples(object_metrics.describe_workloads(workloads))
    assert found == [("statefulset", "shop", "down", 2), ("daemonset", "shop", "down", 3)]


def test_a_failed_job_has_its_reason_and_its_time() -> None:
    condition = {"status": "True", "reason": "DeadlineExceeded", "lastTransitionTime": "1970-01-01T00:01:00Z"}
    jobs = [build(kind, conditions=[condition | {"type": kind}]) for kind in ("Failed", "Complete")]
    assert list_samples(object_metrics.describe_jobs([*jobs, build("runs")])) == [
        ("shop", "Failed", "DeadlineExceeded", 60)
    ]


def test_the_first_reading_starts_the_watch_of_the_actions(play: Any) -> None:
    fence = Action(60, "a", "fence", "silent")
    record = {watch_actions.KEY: watch_actions.format_actions([fence, fence, fence._replace(time_s=10**30)])}

    async def story(cluster: Cluster) -> None:
        await cluster.apply(CONFIG_MAPS, watch_actions.CONFIG_MAP, None, "kube-system", data=record)
        await cluster.apply(DEPLOYMENTS, "web", workload(2))

        async def read() -> list[tuple[Any, ...]]:
            names = ("kfs_workload_down", "kfs_watch_action_timestamp_seconds")
            found = list_samples(*(family for family in cluster.controller_metrics.collect() if family.name in names))
            return found if len(found) > 1 else []

        assert await cluster.until(read) == [
            ("deployment", "default", "web", 2),
            ("a", "fence", "silent", "1970-01-01T00:01:00Z", 60),
        ]

    play(story, nodes=0, options=select_controllers("deployment"))
