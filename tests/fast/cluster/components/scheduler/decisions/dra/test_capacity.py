"""The amounts that a request uses of a shared device."""

from k8sfromscratch.components.scheduler.decisions.dra.capacity import find_consumption


def test_a_policy_whose_default_is_null_gives_the_whole_capacity() -> None:
    assert find_consumption({"capacity": {"a": {"value": "2", "requestPolicy": {"default": None}}}}, {}) == {"a": 2}
