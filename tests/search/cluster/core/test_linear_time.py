"""The time for a request grows in proportion to the lists and maps that the client sends.

Each case prepares its input for a size and returns the work. The test compares processor times, so the speed of the
machine does not matter. The cost of new pages of memory does, so this is a search. It finds quadratic work inside of C,
which the fast tests' counts of instructions miss.
"""

import gc
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

import orjson
import pytest

from k8sfromscratch.api import warnings
from k8sfromscratch.api.custom_resources.jsonpath import compile_path
from k8sfromscratch.api.custom_resources.values import Checker
from k8sfromscratch.api.encoding import json_body
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.registry import JOBS, PODS, RESOURCE_QUOTAS, VALIDATING_WEBHOOK_CONFIGURATIONS
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.validation import validate_create, validate_update
from k8sfromscratch.components.apiserver.admission.decisions.plugins.runtime_class import merge_tolerations
from k8sfromscratch.components.apiserver.decisions.html_links import rewrite_links
from k8sfromscratch.core.patch import managed_fields
from k8sfromscratch.core.patch.json_patch import apply_json_patch
from k8sfromscratch.core.patch.managed_fields import Manager, Ownership
from k8sfromscratch.core.patch.strategic import apply_strategic_patch

Work = Callable[[], object]
FACTOR = 8
RATIO_MAX = 3 * FACTOR
"""Linear work has the ratio 8, and quadratic work 64."""
POD = schema.field_schema(PODS)
LISTS_BY_KEY = {"additionalProperties": {"type": "array", "items": {"type": "string"}}}
ME = Manager("me", "Apply", "v1")


def words(size: int, prefix: str = "a") -> list[str]:
    return [f"{prefix}{number}" for number in range(size)]


def named(size: int, prefix: str = "a", **fields: Any) -> list[dict[str, Any]]:
    return [{"name": name, **fields} for name in words(size, prefix)]


def pod(container: dict[str, Any] | None = None, **spec: Any) -> dict[str, Any]:
    containers = [{"name": "c", "image": "i", **(container or {})}]
    return {"metadata": {"name": "p", "namespace": "n"}, "spec": {"containers": containers, **spec}}


def finalizers(size: int, prefix: str = "a", key: str = "finalizers") -> dict[str, Any]:
    return {"metadata": {key: words(size, prefix)}}


def patch(live: dict[str, Any], change: dict[str, Any]) -> Work:
    return partial(apply_strategic_patch, live, change, POD)


def patch_one_container_often(size: int) -> Work:
    def work() -> None:
        with suppress(BadRequest):
            apply_strategic_patch(live, change, POD)

    live = pod({"env": named(size)})
    change = {"spec": {"containers": [{"name": "c", "env": [variable]} for variable in named(size)]}}
    return work


def parse_duplicate(size: int, outer: str = "data") -> Work:
    return partial(json_body.parse, orjson.dumps({outer: dict.fromkeys(words(size), "")})[:-2] + b',"a0":""}}')


def owners(size: int, operation: str) -> list[Ownership]:
    return [Ownership(Manager(name, operation, "v1"), {"f:data": {f"f:{name}": {}}}) for name in words(size)]


def apply(live: dict[str, Any], applied: dict[str, Any], entries: list[Ownership]) -> Work:
    return partial(managed_fields.apply, live, applied, [*entries, Ownership(ME, {"f:x": {}})], ME, POD, "", force=True)


def validate_exit_codes(size: int) -> Work:
    rule = {"action": "Ignore", "onExitCodes": {"operator": "In", "values": list(range(size))}}
    return partial(validate_create, JOBS, {"spec": {"template": pod(), "podFailurePolicy": {"rules": [rule]}}})


def validate_tolerations(size: int) -> Work:
    tolerations = [{"key": key, "operator": "Exists"} for key in words(size)]
    return partial(validate_update, PODS, pod(tolerations=tolerations[::-1]), pod(tolerations=tolerations))


def validate_label_keys(size: int) -> Work:
    term = {"matchLabelKeys": words(size), "mismatchLabelKeys": words(size, "b")}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    return partial(validate_create, PODS, pod(affinity=affinity))


def move_often(size: int) -> Work:
    there_and_back = [{"op": "move", "from": "/a", "path": "/b"}, {"op": "move", "from": "/b", "path": "/a"}]
    return partial(apply_json_patch, {"a": named(size)}, there_and_back * size)


def rewrite_odd_page(part: str, size: int) -> Work:
    def work() -> None:
        assert "".join(rewrite_links(part * size, lambda url: url)) == part * size

    return work


CASES: dict[str, tuple[int, Callable[[int], Work]]] = {
    "duplicate key": (1000, parse_duplicate),
    "duplicate key below a long key": (2000, lambda n: parse_duplicate(n, "k" * 50 * n)),
    # With thousands of fields, the errors need new pages of memory, whose cost depends on the machine.
    "unknown fields": (120, lambda n: partial(schema.check, PODS, dict.fromkeys(words(n), 1))),
    "kubectl apply of one variable": (
        200,
        lambda n: patch(pod({"env": named(n)}), pod({"$setElementOrder/env": named(n), "env": named(1, value="x")})),
    ),
    "patch adds items": (200, lambda n: patch(pod({"env": named(n)}), pod({"env": named(n, "b")}))),
    "patch deletes items": (
        200,
        lambda n: patch(pod({"env": named(n)}), pod({"env": named(n, **{"$patch": "delete"})})),
    ),
    "patch repeats an item": (100, patch_one_container_often),
    "patch adds values": (200, lambda n: patch(finalizers(n), finalizers(n, "b"))),
    "patch deletes values": (
        200,
        lambda n: patch(finalizers(n), finalizers(n, key="$deleteFromPrimitiveList/finalizers")),
    ),
    # With more keys, the page faults of the large tables take longer than the work.
    "patch retains keys": (120, lambda n: patch(dict.fromkeys(words(n), 1), {"$retainKeys": words(n)})),
    "JSON patch moves a list": (100, move_often),
    "apply adds to a set": (200, lambda n: apply(finalizers(n), finalizers(n, "b"), [])),
    "apply adds items": (200, lambda n: apply(pod({"env": named(n)}), pod({"env": named(n, "b")}), [])),
    "apply with many managers": (600, lambda n: apply({"x": 1}, {"x": 2}, owners(n, "Apply"))),
    "update with many managers": (
        500,
        lambda n: partial(managed_fields.update_owners, {}, {"x": 1}, owners(n, "Update"), ME, None, ""),
    ),
    "mounts and devices": (
        300,
        lambda n: partial(
            validate_create,
            PODS,
            pod({"volumeMounts": named(n, mountPath="/a"), "volumeDevices": named(n, "b", devicePath="/b")}),
        ),
    ),
    "unknown claims": (
        300,
        lambda n: partial(
            validate_create, PODS, pod({"resources": {"claims": named(n)}}, resourceClaims=named(n, "b"))
        ),
    ),
    "exit codes": (1000, validate_exit_codes),
    "label keys": (1000, validate_label_keys),
    "changed tolerations": (500, validate_tolerations),
    "removed gates": (
        500,
        lambda n: partial(validate_update, PODS, pod(schedulingGates=named(n)[1:]), pod(schedulingGates=named(n))),
    ),
    "tolerations of a RuntimeClass": (200, lambda n: partial(merge_tolerations, [{"key": k} for k in words(n)], [])),
    "resources of a rule": (
        1000,
        lambda n: partial(
            validate_create, VALIDATING_WEBHOOK_CONFIGURATIONS, {"webhooks": [{"rules": [{"resources": words(n)}]}]}
        ),
    ),
    "spaces in a JSONPath": (1000, lambda n: partial(compile_path, f".a[?(@.b == '{' ' * n}')]")),
    "list below a long key of a custom resource": (
        300,
        lambda n: partial(Checker(LISTS_BY_KEY, is_resource=False).check, {"k" * 1000 * n: words(n)}),
    ),
    "scopes of a quota": (
        20,
        lambda n: partial(
            validate_create,
            RESOURCE_QUOTAS,
            {"spec": {"scopes": ["BestEffort"] * n, "hard": dict.fromkeys(words(n), "1")}},
        ),
    ),
    **{
        f"page of {part!r}": (1000, partial(rewrite_odd_page, part))
        for part in ("<a '", '<a "', "<!-", "<a =", "<script ", "<a href=\t\t")
    },
    "equal ports": (
        200,
        lambda n: partial(warnings.check_creation, PODS, pod({"ports": named(n, "p" * 60, containerPort=80)})),
    ),
}


def measure_s(work: Work) -> float:
    gc.disable()  # a collection takes time for the objects of all earlier tests
    try:
        began_s = time.thread_time()
        work()
        return time.thread_time() - began_s
    finally:
        gc.enable()


@pytest.mark.parametrize("name", CASES)
def test_the_time_grows_in_proportion_to_the_input(name: str) -> None:
    size, prepare = CASES[name]

    def measure_ratio(attempt: int) -> float:
        # The sizes differ, so that no cache has the result. The shortest time has the least noise.
        small_s = min(measure_s(prepare(size + more)) for more in range(3 * attempt, 3 * attempt + 3))
        return measure_s(prepare(FACTOR * size + attempt)) / small_s

    # Other processes on the same core can slow down one attempt. A quadratic function fails in all.
    assert any(measure_ratio(attempt) < RATIO_MAX for attempt in range(9))
