"""Prometheus's text format for samples with a time. The client library of Prometheus cannot write these.

# HELP container_memory_working_set_bytes Current working set of the container in bytes
# TYPE container_memory_working_set_bytes gauge
container_memory_working_set_bytes{container="web",namespace="default",pod="web-1"} 4096 1767225600000
"""

import re
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Literal

from k8sfromscratch.common.records import record

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_SAMPLE = re.compile(r"^([a-zA-Z_:][\w:]*)(?:\{(.*)\})?[ \t]+(\S+)(?:[ \t]+(-?\d+))?[ \t]*$")
_LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')
_ESCAPED = {"\\\\": "\\", '\\"': '"', "\\n": "\n"}


@record
class Sample:
    """A value with its labels. Without `at`, the time of the request counts."""

    value: float
    labels: Mapping[str, str]
    at: datetime | None = None


@record
class Family:
    """All samples of one metric."""

    name: str
    kind: Literal["counter", "gauge"]
    help: str
    samples: Sequence[Sample]


def counter(name: str, text: str, samples: Iterable[Sample]) -> Family:
    return Family(name, "counter", text, tuple(samples))


def gauge(name: str, text: str, samples: Iterable[Sample]) -> Family:
    return Family(name, "gauge", text, tuple(samples))


def render(families: Iterable[Family]) -> str:
    """Formats the families. Omits those without samples."""
    lines: list[str] = []
    for family in families:
        if family.samples:
            lines += [f"# HELP {family.name} {family.help}", f"# TYPE {family.name} {family.kind}"]
            lines += [f"{family.name}{_format_labels(each.labels)} {_format_value(each)}" for each in family.samples]
    return "\n".join([*lines, ""])


def parse(text: str, names: Container[str] | None = None) -> Iterator[tuple[str, Sample]]:
    """Yields (name of the metric, sample) for each line, or only for these names. Raises ValueError if a line is
    malformed.
    """
    for line in text.splitlines():
        if not line or line.startswith("#"):
            continue
        match = _SAMPLE.match(line)
        if match is None:
            raise ValueError(f"not a sample in Prometheus's format: {line[:100]!r}")
        name, labels, value, at_ms = match.groups()
        if names is not None and name not in names:
            continue
        at = None if at_ms is None else _EPOCH + timedelta(milliseconds=int(at_ms))
        yield name, Sample(float(value), dict(_parse_labels(labels or "")), at)


def _parse_labels(text: str) -> Iterator[tuple[str, str]]:
    for name, value in _LABEL.findall(text):
        yield name, re.sub(r"\\.", lambda match: _ESCAPED.get(match[0], match[0]), value) if "\\" in value else value


def _format_labels(labels: Mapping[str, str]) -> str:
    if not labels:
        return ""
    escaped = (
        (name, value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")) for name, value in labels.items()
    )
    return "{" + ",".join(f'{name}="{value}"' for name, value in escaped) + "}"


def _format_value(sample: Sample) -> str:
    value = str(int(sample.value)) if sample.value == int(sample.value) else repr(float(sample.value))
    return value if sample.at is None else f"{value} {(sample.at - _EPOCH) // timedelta(milliseconds=1)}"
