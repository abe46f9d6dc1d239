"""`inject`: faults between a client that uses the kubeconfig and the apiserver."""

from __future__ import annotations  # `client.CoreV1Api` loads for a second, which each worker would do to collect

import pytest
from kubernetes import client, watch
from kubernetes.client.exceptions import ApiException

from k8sfromscratch import Faults
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.fast.cluster.embedded.python_api import test_faults as fast_tests
from tests.fast.cluster.embedded.python_api.test_faults import NONE, config_map

api = fast_tests.api
cluster = fast_tests.cluster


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
