"""What the components keep for each object of a large cluster is small."""

import tracemalloc
from collections.abc import Callable

import pytest

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.known_specs import KnownSpecs, encode_spec
from k8sfromscratch.client.store import Store
from k8sfromscratch.common.result_cache import ResultCache
from k8sfromscratch.components.apiserver.store.entries import encode
from k8sfromscratch.core.scheduling.pod import read_pod

COUNT = 200
Keep = Callable[[Object], object]


def build_pod(number: int) -> Object:
    spec = {"nodeName": f"node-{number}", "containers": [{"name": "app", "image": "app:1"}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"web-{number}", "namespace": "a"}, "spec": spec}


def keep_result() -> Keep:
    cache = ResultCache(lambda value, detail: True)
    return lambda pod: cache(pod, None)


def keep_spec() -> Keep:
    specs = KnownSpecs()
    return lambda pod: specs.store(encode_spec(pod), pod["spec"])


def keep_in_indexes() -> Keep:
    return Store({"label": lambda pod: [f"namespace/app.kubernetes.io/label-{n}=value" for n in range(30)]}).set


@pytest.mark.parametrize(
    "create",
    [lambda: encode, lambda: read_pod, keep_result, keep_spec, keep_in_indexes],
    ids=["stored value", "scheduler", "cached result", "known spec", "indexes"],
)
def test_a_small_pod_needs_less_than_3_kb(create: Callable[[], Keep]) -> None:
    keep, pods = create(), [build_pod(number) for number in range(COUNT)]
    keep(build_pod(-1))
    tracemalloc.start()
    try:
        kept = [keep(pod) for pod in pods]
        used_bytes = tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
    assert used_bytes / len(kept) < 3000
