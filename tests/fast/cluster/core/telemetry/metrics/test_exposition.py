"""Prometheus's text format, compared with the parser of its client library."""

from datetime import UTC, datetime

import pytest
from prometheus_client.parser import text_string_to_metric_families

from k8sfromscratch.core.telemetry.metrics.exposition import Sample, counter, gauge, parse, render

AT = datetime(2026, 1, 1, 12, 0, 0, 250_000, UTC)
FAMILIES = [
    counter("used_seconds_total", "Time", [Sample(1.25, {"pod": "a", "odd": 'quote " slash \\ line \n'}, AT)]),
    gauge("size_bytes", "Size", [Sample(2**40, {}, AT), Sample(0.1, {"pod": "b"})]),
    gauge("missing", "Nothing has this metric", []),
]


def test_the_client_library_of_prometheus_reads_the_text() -> None:
    found = {
        (sample.name, frozenset(sample.labels.items()), sample.value, sample.timestamp)
        for family in text_string_to_metric_families(render(FAMILIES))
        for sample in family.samples
    }
    assert found == {
        (family.name, frozenset(sample.labels.items()), sample.value, sample.at and sample.at.timestamp())
        for family in FAMILIES
        for sample in family.samples
    }


def test_written_samples_are_read_again() -> None:
    expected = [(family.name, sample) for family in FAMILIES for sample in family.samples]
    assert list(parse(render(FAMILIES))) == expected


def test_a_malformed_line_is_an_error() -> None:
    with pytest.raises(ValueError, match="not a sample"):
        list(parse("<html>"))
