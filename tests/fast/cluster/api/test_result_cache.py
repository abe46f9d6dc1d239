"""Tests of ResultCache: when it calls the function again, and how much it stores."""

from typing import Any

from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.validation import validate_create
from k8sfromscratch.common import result_cache as module
from k8sfromscratch.common.result_cache import ResultCache


class CountedFunction:
    def __init__(self) -> None:
        self.times = 0

    def __call__(self, value: Any, detail: Any) -> list[str]:
        self.times += 1
        return [] if value != "bad" else ["bad"]


def test_the_function_is_called_once_for_equal_arguments() -> None:
    function = CountedFunction()
    cached = ResultCache(function)
    for _ in range(3):
        assert cached({"a": [1, "x"]}, "here") == []
    assert function.times == 1
    cached({"a": [1, "x"]}, "there")
    assert function.times == 2, "another detail has its own result"


def test_values_with_different_json_have_separate_results() -> None:
    function = CountedFunction()
    cached = ResultCache(function)
    for value in (True, 1, 1.0, "1", [1], None):
        cached(value, "")
    assert function.times == 6


def test_unwanted_long_and_old_results_are_not_cached() -> None:
    function = CountedFunction()
    cached = ResultCache(function, keep=lambda result: not result)
    cached("bad", "")
    cached("bad", "")
    assert function.times == 2
    cached("x" * module.BYTES_MAX, "")
    cached("x" * module.BYTES_MAX, "")
    assert function.times == 4
    for number in range(1000):
        cached(f"{number:10000}", "")
    assert len(cached._known) <= module.TOTAL_BYTES_MAX / 10_000


def test_a_cached_pod_spec_does_not_hide_other_errors() -> None:
    """Only the result for a valid spec is cached, not the results for its path or for other fields of the pod."""

    def pod(name: str, **spec: Any) -> dict[str, Any]:
        containers = [{"name": "c", "image": "i", "imagePullPolicy": "Always", "terminationMessagePolicy": "File"}]
        common = {"restartPolicy": "Always", "dnsPolicy": "ClusterFirst", "containers": containers}
        return {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name, "namespace": "a"},
            "spec": {**common, **spec},
        }

    assert validate_create(PODS, pod("good")) == validate_create(PODS, pod("good-too")) == []
    assert [cause.field for cause in validate_create(PODS, pod("Bad"))] == ["metadata.name"]
    for _ in range(2):
        assert [cause.field for cause in validate_create(PODS, pod("good", restartPolicy="Sometimes"))] == [
            "spec.restartPolicy"
        ]
