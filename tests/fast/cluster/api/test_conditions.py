"""Tests conditions without type or status, which clients can store because the API requires neither."""

import pytest

from k8sfromscratch.api.conditions import (
    condition_of,
    conditions_by_type,
    is_condition_true,
    with_condition,
    without_condition,
)
from k8sfromscratch.api.nodes import node_addresses

ODD = [{}, {"status": "True"}, {"type": "Ready"}]


def test_a_missing_status_reads_as_empty() -> None:
    assert condition_of({"status": {"conditions": ODD}}, "Ready") == {"type": "Ready", "status": ""}
    assert conditions_by_type(ODD) == {"Ready": {"type": "Ready", "status": ""}}
    assert not is_condition_true({"status": {"conditions": ODD}}, "Ready")


@pytest.mark.parametrize("obj", [{}, {"status": None}, {"status": {"conditions": None}}])
def test_an_object_without_conditions_has_none(obj):
    assert condition_of(obj, "Ready") is None


def test_a_changed_condition_replaces_the_one_with_its_type() -> None:
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": "t2"}
    assert with_condition(ODD, ready) == [{}, {"status": "True"}, ready]
    assert with_condition([], ready) == [ready]
    assert with_condition([{**ready, "lastTransitionTime": "t1"}], ready) == [{**ready, "lastTransitionTime": "t1"}]
    assert without_condition(ODD, "Ready") == [{}, {"status": "True"}]


def test_addresses_without_a_type_or_an_address_are_ignored() -> None:
    stored = [
        {},
        {"type": "InternalIP"},
        {"address": "192.0.2.9"},
        {"type": "InternalIP", "address": "192.0.2.1"},
        {"type": "InternalIP", "address": "192.0.2.2"},
    ]
    assert node_addresses({"status": {"addresses": stored}}) == {"InternalIP": ["192.0.2.1", "192.0.2.2"]}
