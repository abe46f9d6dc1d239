"""Tests the validation of Events. The causes are those of kube-apiserver 1.34.3."""

from typing import Any

import pytest

from k8sfromscratch.api.registry import EVENTS, EVENTS_V1
from k8sfromscratch.api.validation import validate_create, validate_update

EVENT = {
    "metadata": {"name": "x", "namespace": "default"},
    "involvedObject": {"kind": "Pod", "name": "a", "namespace": "default"},
    "eventTime": "2024-01-01T00:00:00.000000Z",
    "action": "Run",
    "reason": "A",
    "type": "Normal",
    "reportingComponent": "example.com/a",
    "reportingInstance": "a",
}
SERIES = {"count": 2, "lastObservedTime": "2024-01-01T00:00:00.000000Z"}


def list_fields(causes: list[Any]) -> list[str]:
    return [cause.field for cause in causes]


@pytest.mark.parametrize(
    ("changes", "fields"),
    [
        ({}, []),
        ({"series": SERIES}, []),
        ({"eventTime": None}, ["eventTime"]),
        ({"type": "Wild"}, ["type"]),
        ({"action": "a" * 129, "reason": "", "message": "a" * 1025}, ["action", "reason", "message"]),
        ({"series": {"count": 1}}, ["series.count", "series.lastObservedTime"]),
        ({"count": 3, "source": {"component": "a"}}, ["count", "source"]),
        ({"reportingComponent": "a b"}, ["reportingController"]),
    ],
)
def test_new_events_have_strict_rules(changes: dict[str, Any], fields: list[str]) -> None:
    assert list_fields(validate_create(EVENTS, {**EVENT, **changes}, EVENTS_V1)) == fields


def test_old_clients_can_omit_fields_unless_they_set_the_event_time() -> None:
    old = {"metadata": EVENT["metadata"], "involvedObject": EVENT["involvedObject"], "type": "Wild", "count": 3}
    assert validate_create(EVENTS, old, EVENTS) == []
    fields = list_fields(validate_create(EVENTS, {**old, "eventTime": EVENT["eventTime"]}, EVENTS))
    assert fields == [*["reportingComponent"] * 3, "reportingInstance", "action", "reason"]


def test_only_the_series_of_a_new_event_changes() -> None:
    changed = {**EVENT, "message": "b", "action": "c", "type": "Warning", "reportingComponent": "x"}
    metadata = {**EVENT["metadata"], "resourceVersion": "1"}
    old, new = {**EVENT, "metadata": metadata}, {**changed, "metadata": metadata}
    fields = list_fields(validate_update(EVENTS, new, old, "", EVENTS_V1))
    assert fields == ["message", "type", "action", "reportingController"]
    assert validate_update(EVENTS, new, old, "", EVENTS) == []
    assert validate_update(EVENTS, {**old, "series": SERIES}, old, "", EVENTS_V1) == []
