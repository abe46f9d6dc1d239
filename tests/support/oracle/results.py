"""The result of a scenario, and the file that stores results.

Each line of a file is a JSON array. An object is stored as a merge patch (RFC 7386) for the scenario's previous object of
the same kind, so a line shows what has changed:

    ["scenario","job-completes","2026-12-26T19:15:00Z"]
    ["step","start",null]
    ["object","job/j",{"spec":{"completions":3},"status":{"active":2}}]
    ["step","exit 0",null]
    ["object","job/j",{"status":{"succeeded":1}}]
    ["step","new pods",0]
    ["event","Job Normal Completed: Job completed"]
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.times import format_time, parse_time
from k8sfromscratch.core.patch.merge_patch import merge


@dataclass(frozen=True)
class Step:
    label: str
    objects: dict[str, list[Object]]
    """`KIND/NAME` → the objects whose names differ only in their random part."""
    value: Any = None


@dataclass(frozen=True)
class Result:
    started_at: datetime
    steps: list[Step]
    events: list[str]


def write_results(path: Path, results: Mapping[str, Result]) -> None:
    rows = (row for name in sorted(results) for row in _list_rows(name, results[name]))
    path.write_text("".join(json.dumps(row, separators=(",", ":"), sort_keys=True) + "\n" for row in rows))


def _list_rows(name: str, result: Result) -> Iterator[tuple[Any, ...]]:
    yield "scenario", name, format_time(result.started_at)
    previous: dict[str, Object] = {}
    for step in result.steps:
        yield "step", step.label, step.value
        for key in sorted(step.objects):
            kind = key.partition("/")[0]
            for obj in step.objects[key]:
                yield "object", key, _create_patch(previous.get(kind), obj)
                previous[kind] = obj
    for event in result.events:
        yield "event", event


def _create_patch(old: Any, new: Any) -> Any:
    if not isinstance(old, dict) or not isinstance(new, dict):
        return new
    return {key: _create_patch(old.get(key), new.get(key)) for key in old | new if old.get(key) != new.get(key)}


def read_results(path: Path) -> dict[str, Result]:
    """Returns the result of each scenario, or nothing if the file does not exist."""
    results: dict[str, Result] = {}
    for line in path.read_text().splitlines() if path.exists() else ():
        match json.loads(line):
            case ["scenario", name, started_at]:
                result = results[name] = Result(parse_time(started_at), [], [])
                previous: dict[str, Object] = {}
            case ["step", label, value]:
                result.steps.append(Step(label, {}, value))
            case ["object", key, patch]:
                kind = key.partition("/")[0]
                previous[kind] = merge(previous.get(kind), patch)
                result.steps[-1].objects.setdefault(key, []).append(previous[kind])
            case ["event", event]:
                result.events.append(event)
            case _:
                raise ValueError(f"{path} has an unknown line: {line}")
    return results
