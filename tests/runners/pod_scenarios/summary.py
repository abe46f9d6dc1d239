"""Converts what a kubelet has reported to lines that are the same in each run, and compares them.

is Ready: phase=Running                                     the status after the first step that waits
is Ready: app.state={running: {startedAt: TIME}}
gone: phase=Succeeded                                       after later steps only what has changed
phases: Pending, Succeeded
event: Normal Started spec.containers{app} Container started    each event once, in the order of their creation
"""

import difflib
import json
import re
from collections.abc import Iterator
from itertools import groupby
from typing import Any

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.pods.spec import TERMINAL_PHASES
from k8sfromscratch.components.kubelet.pods.decisions.container_status import list_container_statuses

_VARYING = (
    (r"\d{4}-\d\d-\d\dT[\d:]{8}Z", "TIME"),
    (r"[0-9a-f]{64}", "ID"),
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "UID"),
    (r"10\.213\.\d+\.\d+", "POD_IP"),
    (r"127\.0\.0\.1:\d{5}", "REGISTRY"),
    (r"in \S+ \(\S+ including waiting\). Image size: \d+", "in DURATION. Image size: SIZE"),
)


def summarize(result: Object) -> list[str]:
    """`result` is that of `Play.run`."""
    lines: list[str] = []
    last: dict[str, str] = {}
    for step, pod in result["checkpoints"]:
        fields = last | {"result": "timeout"} if pod is None else {key: _hide(text) for key, text in _flatten(pod)}
        changed = sorted(key for key in fields.keys() | last.keys() if fields.get(key) != last.get(key))
        lines += [f"{step}: {key}={fields.get(key, 'REMOVED')}" for key in changed]
        last = fields
    if result["versions"]:
        lines.append(f"phases: {', '.join(_list_phases(result['versions']))}")
    events = [
        f"event: {e['type']} {e['reason']} {e['involvedObject'].get('fieldPath', '-')} {_hide(e.get('message', ''))}"
        for e in result["events"]
    ]
    stops = [number for number, line in enumerate(events) if "Stopping container" in line] or [len(events)]
    # Whether a probe runs once more while its container stops is chance.
    events = [line for number, line in enumerate(events) if number < stops[0] or " Unhealthy " not in line]
    for is_stop, group in groupby(dict.fromkeys(events), lambda line: line.startswith("event: Normal Killing")):
        lines += (sorted if is_stop else list)(group)  # containers stop at the same time
    return lines


def _flatten(pod: Object) -> Iterator[tuple[str, str]]:
    for key, value in status_of(pod).items():
        if key != "conditions" and not key.lower().endswith("containerstatuses"):
            yield key, _format(value)
    for condition in status_of(pod).get("conditions", ()):
        yield (
            condition["type"],
            _format({k: v for k, v in condition.items() if k not in ("type", "lastTransitionTime")}),
        )
    for status in list_container_statuses(pod):
        yield from ((f"{status['name']}.{key}", _format(value)) for key, value in status.items() if key != "name")


def _format(value: Any) -> str:
    """Omits unset times, for which the apiserver writes `null`."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key}: {_format(value[key])}" for key in sorted(value) if value[key] is not None) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(_format, value))}]"
    return value if isinstance(value, str) else json.dumps(value)


def _hide(text: str) -> str:
    for pattern, word in _VARYING:
        text = re.sub(pattern, word, text)
    return text


def _list_phases(versions: list[Object]) -> Iterator[str]:
    """Yields the phases, a final one with the containers that still ran. A short pod can skip `Running`."""
    for phase, group in groupby(versions, lambda pod: status_of(pod)["phase"]):
        running = [status["name"] for status in list_container_statuses(next(group)) if "running" in status["state"]]
        if phase != "Running":
            yield f"{phase} while {running} run" if running and phase in TERMINAL_PHASES else phase


def list_differences(upstream: list[str], ours: list[str], rules: list[Object], name: str) -> list[str]:
    """Returns the lines that only upstream (-) or only we (+) have, after the rules of `differences.yaml`."""
    first, second = apply_rules(upstream, rules, "upstream", name), apply_rules(ours, rules, "ours", name)
    return [line for line in difflib.unified_diff(first, second, n=0) if line[:2] not in ("--", "++", "@@")]


def apply_rules(lines: list[str], rules: list[Object], side: str, name: str) -> list[str]:
    """Returns the lines of the side `upstream` or `ours` without the differences that are no faults."""
    for rule in rules:
        if name in rule.get("scenarios", (name,)) and (pattern := rule.get(side, rule.get("both"))):
            if "replacement" in rule:
                lines = [re.sub(pattern, rule["replacement"], line) for line in lines]
            else:
                lines = [line for line in lines if not re.search(pattern, line)]
    return lines
