"""Compares a result of upstream with one of ours, and drops the differences that have a reason.

A difference is a line with the scenario, the step, the object, the field and both values (upstream's | ours):

    job-indexed [exit 0] job/j .status.completedIndexes: "0,2,3" | "0,2-3"

`tests/support/oracle/deviations.yaml` contains the reasons, with regular expressions for such lines.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.api.objects import Object
from tests.support.oracle.results import Result, Step

DEVIATIONS = Path(__file__).with_name("deviations.yaml")
_UNORDERED = (".endpoints", ".addresses", ".notReadyAddresses", ".subsets", ".active")
_END = Step("end", {})


@dataclass(frozen=True)
class Deviation:
    why: str
    differs: Sequence[str] = ()
    """Expressions for the differences that it explains."""
    words: Sequence[str] = ()
    """Expressions for words of messages. Two values count as equal if they are equal without these words."""


@dataclass
class Judge:
    deviations: Sequence[Deviation]
    used: set[str] = field(default_factory=set)
    """The expressions that have explained a difference."""

    @classmethod
    def load(cls) -> "Judge":
        return cls([Deviation(**row) for row in yaml.safe_load(DEVIATIONS.read_text())])

    def list_unused(self) -> list[str]:
        return [each for row in self.deviations for each in (*row.differs, *row.words) if each not in self.used]

    def compare(self, name: str, theirs: Result, ours: Result) -> list[str]:
        """Returns the differences without a reason."""
        lines = []
        for left, right in zip_longest(theirs.steps, ours.steps, fillvalue=_END):
            lines += self.compare_steps(name, left, right)
            if left.label != right.label:
                break
        return lines + self._drop_explained(f"{name} [events]", self._compare_events(theirs.events, ours.events))

    def compare_steps(self, name: str, theirs: Step, ours: Step) -> list[str]:
        return self._drop_explained(f"{name} [{theirs.label}]", self._compare_steps(theirs, ours))

    def _drop_explained(self, place: str, texts: Iterator[str]) -> list[str]:
        lines = []
        for line in dict.fromkeys(f"{place} {text}" for text in texts):
            matching = [each for row in self.deviations for each in row.differs if re.search(each, line)]
            self.used.update(matching)
            if not matching:
                lines.append(line)
        return lines

    def _compare_steps(self, theirs: Step, ours: Step) -> Iterator[str]:
        if theirs.label != ours.label:
            yield f"step: {theirs.label} {theirs.value} | {ours.label} {ours.value}"
            return
        yield from self._compare_values("value", _format(theirs.value), _format(ours.value))
        for key in sorted(theirs.objects | ours.objects):
            left, right = theirs.objects.get(key, []), ours.objects.get(key, [])
            yield from self._compare_values(f"{key} count", str(len(left)), str(len(right)))
            for their_fields, our_fields in _pair(left, right):
                for path in sorted(their_fields | our_fields):
                    yield from self._compare_values(
                        f"{key} {path}", their_fields.get(path, "-"), our_fields.get(path, "-")
                    )

    def _compare_values(self, what: str, theirs: str, ours: str) -> Iterator[str]:
        if theirs != ours and (theirs := self._drop_words(theirs)) != (ours := self._drop_words(ours)):
            yield f"{what}: {theirs} | {ours}"

    def _compare_events(self, theirs: Sequence[str], ours: Sequence[str]) -> Iterator[str]:
        if theirs != ours:
            left, right = (set(map(self._drop_words, events)) for events in (theirs, ours))
            yield from (f"event missing: {event}" for event in sorted(left - right))
            yield from (f"event extra: {event}" for event in sorted(right - left))

    def _drop_words(self, text: str) -> str:
        for words in (each for row in self.deviations for each in row.words):
            text, count = re.subn(words, "", text)
            if count:
                self.used.add(words)
        return text


def _pair(theirs: Sequence[Object], ours: Sequence[Object]) -> Iterator[tuple[dict[str, str], dict[str, str]]]:
    """Yields the fields of pairs of objects, the most similar pair first."""
    if theirs == ours:
        return
    left, right = ({i: dict(_flatten(obj, "")) for i, obj in enumerate(side)} for side in (theirs, ours))
    for _, i, j in sorted((len(left[i].items() ^ right[j].items()), i, j) for i in left for j in right):
        if i in left and j in right:
            yield left.pop(i), right.pop(j)


def _flatten(value: Any, path: str) -> Iterator[tuple[str, str]]:
    """Yields the path and the JSON text of each field."""
    if isinstance(value, dict):
        for key, each in value.items():
            yield from _flatten(each, f"{path}.{key}")
    elif isinstance(value, list) and value and isinstance(value[0], dict):
        if path.endswith(_UNORDERED):
            value = sorted(value, key=_format)
        for index, each in enumerate(value):
            yield from _flatten(each, f"{path}[{index}]")
    else:
        yield path, _format(value)


def _format(value: Any) -> str:
    return json.dumps(value, sort_keys=True)
