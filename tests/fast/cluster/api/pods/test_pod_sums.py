"""Defaults, quotas and the scheduler compute the same requests for a pod."""

import pytest

from k8sfromscratch.api.pods.resources import sum_container_requests
from k8sfromscratch.core.pods.requests import pod_requests
from k8sfromscratch.core.quota.amounts import format_amounts, sum_pod_limits, sum_pod_requests


def container(cpu: int) -> dict:
    return {"resources": {"requests": {"cpu": str(cpu)}}}


def sidecar(cpu: int) -> dict:
    return {**container(cpu), "restartPolicy": "Always"}


@pytest.mark.parametrize(
    ("init", "cpu"),
    [([], 3), ([container(5), sidecar(1)], 5), ([sidecar(1), container(5)], 6), ([sidecar(1), container(2)], 4)],
)
def test_an_init_container_runs_with_the_sidecars_before_it(init: list[dict], cpu: int) -> None:
    spec = {"initContainers": init, "containers": [container(2), container(1)]}
    assert sum_container_requests(spec, "cpu") == cpu
    assert sum_pod_requests({"spec": spec})["cpu"].value == cpu
    assert pod_requests(spec) == {"cpu": 1000 * cpu}


def test_the_overhead_is_added_to_the_pods_own_requests_and_to_limits_that_exist() -> None:
    spec = {
        "containers": [container(1)],
        "resources": {"requests": {"cpu": "2"}, "limits": {"cpu": "3"}},
        "overhead": {"cpu": "100m", "memory": "1Ki"},
    }
    assert pod_requests(spec) == {"cpu": 2100, "memory": 1024}
    assert format_amounts(sum_pod_requests({"spec": spec})) == {"cpu": "2100m", "memory": "1Ki"}
    assert format_amounts(sum_pod_limits({"spec": spec})) == {"cpu": "3100m"}
