"""`inject`: faults between a client that uses the kubeconfig and the apiserver."""

from __future__ import annotations  # `client.CoreV1Api` loads for a second, which each worker would do to collect

from collections.abc import Iterator
from typing import Any

import pytest
from kubernetes import client, config, watch
from kubernetes.client.exceptions import ApiException

from k8sfromscratch import Cluster, Faults
from k8sfromscratch.embedded.python_api import BlockingCluster

NONE: dict[str, Any] = {
    "conflicts": 0, "rejected_requests": 0, "lost_answers": 0, "delay_max_s": 0, "broken_watches": 0, "expired_watches": 0,
}  # fmt: skip


@pytest.fixture(scope="module")
def cluster() -> Iterator[BlockingCluster]:
    with Cluster(nodes=0) as running:
        yield running


@pytest.fixture
def api(cluster: BlockingCluster) -> Iterator[client.CoreV1Api]:
    for config_map in cluster.list("configmaps"):
        cluster.delete(f"configmap/{config_map['metadata']['name']}")
    with config.new_client_from_config(str(cluster.kubeconfig)) as made:
        yield client.CoreV1Api(made)


def config_map(name: str, **data: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def error_of(call: Any) -> int:
    """Returns the HTTP status of a call's error, or 0."""
    try:
        call()
    except ApiException as error:
        return int(error.status)
    return 0


def test_a_conflict_is_a_real_write_of_another_client(cluster: BlockingCluster, api: client.CoreV1Api) -> None:
    cluster.apply(config_map("a", text="old"))
    seen = api.read_namespaced_config_map("a", "default")
    seen.data["text"] = "new"
    with cluster.inject(Faults(**{**NONE, "conflicts": 1})):
        assert error_of(lambda: api.replace_namespaced_config_map("a", "default", seen)) == 409
        api.patch_namespaced_config_map("a", "default", {"data": {"text": "patched"}})
    stored = cluster.get("configmap/a")
    assert stored["data"] == {"text": "patched"}
    assert stored["metadata"]["resourceVersion"] != seen.metadata.resource_version


def test_a_write_whose_answer_is_lost_is_executed(cluster: BlockingCluster, api: client.CoreV1Api) -> None:
    with cluster.inject(Faults(**{**NONE, "lost_answers": 1})):
        assert error_of(lambda: api.create_namespaced_config_map("default", config_map("a"))) == 504
        assert api.read_namespaced_config_map("a", "default").metadata.name == "a"


def test_a_rejected_write_is_not_executed(cluster: BlockingCluster, api: client.CoreV1Api) -> None:
    with cluster.inject(Faults(**{**NONE, "rejected_requests": 1})):
        assert error_of(lambda: api.create_namespaced_config_map("default", config_map("a"))) in (429, 500, 503)
        cluster.apply(config_map("b"))
    assert [obj["metadata"]["name"] for obj in cluster.list("configmaps") if len(obj["metadata"]["name"]) == 1] == ["b"]


def test_a_restart_breaks_watches_and_rejects_requests(cluster: BlockingCluster, api: client.CoreV1Api) -> None:
    def read() -> int:
        return error_of(lambda: api.read_namespaced_config_map("a", "default"))

    cluster.apply(config_map("a"))
    with cluster.inject(Faults(**{**NONE, "restarts": 1e-9})):
        watching = watch.Watch().stream(
            api.list_namespaced_config_map, "default", field_selector="metadata.name=a", timeout_seconds=60
        )
        assert next(watching)["type"] == "ADDED"
        with cluster.inject(Faults(**{**NONE, "restarts": 1})):
            assert read() == 503
        with pytest.raises(Exception, match=r"Connection broken|ended prematurely"):
            next(watching)
    assert read() == 0


def test_the_same_seed_repeats_the_faults(cluster: BlockingCluster, api: client.CoreV1Api) -> None:
    def outcomes(seed: int) -> list[int]:
        with cluster.inject(Faults(seed, rejected_requests=0.3, lost_answers=0.3, delay_max_s=0)):
            return [
                error_of(lambda name=f"s{seed}-{number}": api.patch_namespaced_config_map(name, "default", {}))
                for number in range(20)
            ]

    first = outcomes(1)
    assert {404, 429} <= set(first)
    assert outcomes(1) == first != outcomes(2)


def test_the_report_of_a_failure_contains_seed_and_faults(cluster: BlockingCluster, api: client.CoreV1Api) -> None:
    with pytest.raises(ZeroDivisionError) as caught, cluster.inject(Faults(**{**NONE, "seed": 7, "lost_answers": 1})):
        error_of(lambda: api.create_namespaced_config_map("default", config_map("a")))
        _ = 1 // 0
    (note,) = caught.value.__notes__
    assert "seed=7" in note and "create configmaps: executed, but the answer was lost" in note
    assert error_of(lambda: api.delete_namespaced_config_map("a", "default")) == 0


def test_a_watch_breaks_and_expires(cluster: BlockingCluster, api: client.CoreV1Api) -> None:
    def watched(version: str | None) -> list[str]:
        events = watch.Watch().stream(
            api.list_namespaced_config_map,
            "default",
            field_selector="metadata.name=a",
            resource_version=version,
            timeout_seconds=2,
        )
        return [event["type"] for event in events]

    (stored,) = cluster.apply(config_map("a"))
    version = str(int(stored["metadata"]["resourceVersion"]) - 1)
    assert watched(version) == ["ADDED"]
    with cluster.inject(Faults(**{**NONE, "expired_watches": 1})), pytest.raises(ApiException) as expired:
        watched(version)
    assert expired.value.status == 410
    with (
        cluster.inject(Faults(**{**NONE, "broken_watches": 1})),
        pytest.raises(Exception, match=r"Connection broken|ended prematurely"),
    ):
        watched(version)
