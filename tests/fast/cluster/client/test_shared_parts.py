"""Compact informers: objects share equal parts, keep their JSON, and free their memory when they are deleted."""

import asyncio
import tracemalloc
from collections.abc import Callable
from typing import Any

import orjson
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.client import Informers, rest, shared_parts
from k8sfromscratch.client.shared_parts import SharedParts
from tests.support.checks.instructions import count_instructions
from tests.support.effort import choose
from tests.support.faults.cache_guard import guard_cached_objects

VALUES = st.recursive(
    st.sampled_from([None, True, False, 0, 1, 1.0, "", "a", "[]"]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from("ab"), inner),
    max_leaves=5,
)


def decode_pod(number: int, phase: str = "Pending") -> Any:
    container = {"env": [{"name": f"NAME_{n}", "value": f"value-{n}"} for n in range(20)], "mount": f"token-{number}"}
    pod = {"kind": "Pod", "metadata": {"name": f"web-{number}"}, "spec": {"containers": [container]}}
    return orjson.loads(orjson.dumps({**pod, "status": {"phase": phase}}))


@settings(max_examples=choose(10, search=50))
@given(st.lists(VALUES, max_size=6))
@example([[1], [True], [1.0], {"a": 0, "b": 0}, {"b": 0, "a": 0}, "[]", []])
def test_sharing_never_changes_the_json_of_an_object(values: list[Any]) -> None:
    parts, sent = SharedParts(), [orjson.dumps({"spec": value}) for value in values]
    objects = [orjson.loads(each) for each in sent]
    for obj, previous in zip(objects, [None, *objects], strict=False):
        parts.share(obj, previous)
    assert [orjson.dumps(obj) for obj in objects] == sent


def test_an_object_that_is_too_deep_to_encode_stays_complete() -> None:
    sent = b'{"data":%b}' % (b"[" * 300 + b"]" * 300)
    obj = orjson.loads(sent)
    SharedParts().share(obj, None)
    assert obj == orjson.loads(sent)


def test_similar_objects_share_their_equal_parts() -> None:
    parts, first, second = SharedParts(), decode_pod(1), decode_pod(2)
    parts.share(first, None)
    parts.share(second, None)
    assert first["spec"]["containers"][0]["env"] is second["spec"]["containers"][0]["env"]
    assert first["kind"] is second["kind"]


def test_a_new_version_shares_parts_with_the_previous_one_however_old_it_is() -> None:
    old, new = decode_pod(1), decode_pod(1, "Running")
    SharedParts().share(new, old)
    assert new["spec"] is old["spec"] and new["status"] == {"phase": "Running"}


def test_the_parts_of_deleted_objects_are_freed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shared_parts, "RECENT_BYTES_MAX", 20_000)
    parts = SharedParts()
    tracemalloc.start()
    try:
        for number in range(1000):
            parts.share({"data": {"value": f"{number:2000}"}}, None)
        kept = tracemalloc.take_snapshot().filter_traces([tracemalloc.Filter(True, __file__)])
    finally:
        tracemalloc.stop()
    assert sum(trace.size for trace in kept.traces) < 100_000


def test_the_guard_of_the_tests_detects_a_changed_part() -> None:
    pod = decode_pod(1)
    with pytest.raises(AssertionError, match="changed the cached Pod web-1"), guard_cached_objects():
        SharedParts().share(pod, None)
        pod["spec"]["containers"][0]["env"].pop()


def test_a_compact_informer_shares_parts_and_an_update_from_it_keeps_the_managed_fields(virtually: Callable) -> None:
    def config_map(name: str) -> Object:
        metadata = {"name": name, "namespace": "default"}
        return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "b"}}

    async def story(world: Any) -> None:
        await world.client.apply(CONFIG_MAPS, config_map("listed"), field_manager="user")
        informers = Informers(world.client, world.env, is_compact=True)
        store = informers.get(CONFIG_MAPS, namespace="default").store
        running = asyncio.create_task(informers.run())
        await informers.wait_synced()
        await world.client.create(CONFIG_MAPS, config_map("watched"))
        await asyncio.sleep(1)
        listed, watched = store.list()
        assert listed["data"] is watched["data"]
        assert "managedFields" not in listed["metadata"] | watched["metadata"]
        updated = await world.client.update(CONFIG_MAPS, {**listed, "data": {"a": "b", "c": "d"}})
        assert {entry["manager"] for entry in updated["metadata"]["managedFields"]} == {"user", "kfs"}
        running.cancel()
        await asyncio.wait([running])

    virtually(story)


def test_a_list_transforms_each_page_before_it_requests_the_next(virtually: Callable, monkeypatch: Any) -> None:
    monkeypatch.setattr(rest, "PAGE_SIZE", 2)

    async def story(world: Any) -> None:
        for name in "abc":
            await world.client.create(CONFIG_MAPS, {"metadata": {"name": name, "namespace": "default"}})
        listed = await world.distant.list(CONFIG_MAPS, "default", transform=lambda obj: len(world.network.asked))
        assert listed["items"] == [1, 1, 2]

    virtually(story)


def test_the_work_in_python_does_not_grow_with_a_large_object() -> None:
    def count(items: int) -> int:
        obj = {"spec": {"ports": [{"port": number} for number in range(items)]}}
        return count_instructions(lambda: SharedParts().share(obj, None))

    assert count(40_000) <= count(10_000) < count(100)
