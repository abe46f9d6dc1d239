"""Admission and authorization can read all pods of a cluster, and only a few of them are decoded at a time."""

import tracemalloc

import orjson
import pytest

from k8sfromscratch.api.registry import PODS
from k8sfromscratch.components.apiserver.store import catalog as catalog_module
from k8sfromscratch.components.apiserver.store.catalog import CacheView, Catalog
from k8sfromscratch.components.apiserver.store.entries import Entry

COUNT, POD_BYTES = 200, 10_000


@pytest.mark.parametrize("reader", ["get", "delta"])
def test_reading_all_pods_needs_the_memory_of_a_few(reader: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(catalog_module, "DECODED_PODS_BYTES_MAX", 5 * POD_BYTES)
    catalog = Catalog((PODS,))
    view, names = CacheView(catalog), [f"web-{number:03}" for number in range(COUNT)]
    for revision, name in enumerate(names, 1):
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "annotations": {"a": "x" * POD_BYTES}}}
        catalog.get(PODS).cache.put(f"default/{name}", orjson.dumps(pod), revision)
    view.get(PODS, names[-1], "default")  # loads the schema, unless an earlier test has
    tracemalloc.start()
    try:
        if reader == "get":
            pods = (view.get(PODS, name, "default") for name in names)
        else:
            pods = (pod for _, pod in view.delta(PODS, None).changed)
        found = [pod["metadata"]["name"] for pod in pods if pod is not None]
        peak_bytes = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert found == names
    assert peak_bytes < COUNT * POD_BYTES / 2


def test_only_the_pods_of_one_node_are_decoded(monkeypatch: pytest.MonkeyPatch) -> None:
    catalog, decode, decoded = Catalog((PODS,)), Entry.decode, []
    for revision, spec in enumerate(({"nodeName": "a"}, {"nodeName": "b"}, {}), 1):
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"web-{revision}"}, "spec": spec}
        catalog.get(PODS).cache.put(f"default/web-{revision}", orjson.dumps(pod), revision)
    monkeypatch.setattr(Entry, "decode", lambda entry: decoded.append(entry.key) or decode(entry))
    assert [pod["metadata"]["name"] for pod in CacheView(catalog).list_pods_on("b")] == ["web-2"]
    assert decoded == ["default/web-2"]
