"""Prints the diagnosis of `kfs status` and `kfs cluster check` as text or JSON, and writes it for JUnit."""

import argparse
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from k8sfromscratch.provisioning.check.decisions.api_view import NEEDS_MACHINES
from k8sfromscratch.provisioning.model.decisions.findings import TOPICS, Diagnosis, Topic

FINDING_FIELDS = ("topic", "machine", "cause", "remedy", "is_warning")


def show(name: str, diagnosis: Diagnosis, arguments: argparse.Namespace) -> int:
    """Follows the options `--json` and `--junit`. Returns the exit code: 1 after a failure, and otherwise 0."""
    if arguments.json:
        print(json.dumps(_describe(name, diagnosis), indent=2))
    else:
        print(*format_lines(name, diagnosis), sep="\n")
    if arguments.junit:
        write_junit(arguments.junit, name, diagnosis)
    return 1 if diagnosis.failures else 0


def _describe(name: str, diagnosis: Diagnosis) -> dict[str, Any]:
    notes = {topic: _get_note(diagnosis, topic) for topic in TOPICS}
    return {
        "name": name,
        "succeeded": not diagnosis.failures,
        "topics": {topic: _summarize(diagnosis, topic) for topic in TOPICS},
        "notes": {topic: note for topic, note in notes.items() if note},
        "findings": [{field: getattr(finding, field) for field in FINDING_FIELDS} for finding in diagnosis.findings],
    }


def _summarize(diagnosis: Diagnosis, topic: Topic) -> str:
    if findings := [finding for finding in diagnosis.findings if finding.topic == topic]:
        return "warning" if all(finding.is_warning for finding in findings) else "failed"
    return "skipped" if topic in diagnosis.skipped else "passed"


def _get_note(diagnosis: Diagnosis, topic: Topic) -> str:
    is_skipped = _summarize(diagnosis, topic) == "skipped"
    return diagnosis.skipped[topic] if is_skipped else diagnosis.notes.get(topic, "")


def format_lines(name: str, diagnosis: Diagnosis) -> Iterator[str]:
    for topic in TOPICS:
        result = _summarize(diagnosis, topic).replace("failed", "FAILED")
        note = _get_note(diagnosis, topic)
        yield f"{result:8} {topic} ({note})" if note else f"{result:8} {topic}"
    for finding in sorted(diagnosis.findings, key=lambda finding: finding.is_warning):
        yield f"\n{'Warning' if finding.is_warning else 'Failure'}: {finding.cause}\n  What to do: {finding.remedy}"
    if diagnosis.failures:
        yield f"\nThe cluster {name} is not healthy."
    elif _summarize(diagnosis, "workloads") == "warning":
        yield f"\nThe parts of the cluster {name} work, but some workloads do not: read the warnings."
    elif NEEDS_MACHINES in diagnosis.skipped.values():
        yield f"\nThe cluster {name} is healthy, as far as its API shows."
    else:
        yield f"\nThe cluster {name} is healthy."


def write_junit(file: Path, name: str, diagnosis: Diagnosis) -> None:
    """Writes one test case for each topic."""
    from junitparser import Failure, JUnitXml, Skipped, TestCase, TestSuite

    suite = TestSuite(name)
    for topic in TOPICS:
        case = TestCase(topic, "kfs cluster check")
        result = _summarize(diagnosis, topic)
        lines = [str(finding) for finding in diagnosis.findings if finding.topic == topic]
        # A line of a log can have characters that XML forbids.
        text = "\n".join("".join(filter(str.isprintable, line)) for line in lines)
        if result == "warning":
            case.system_out = text
        elif result == "failed":
            case.result = [Failure(text)]
        elif result == "skipped":
            case.result = [Skipped(diagnosis.skipped[topic])]
        suite.add_testcase(case)
    report = JUnitXml()
    report.add_testsuite(suite)
    report.update_statistics()  # type: ignore[no-untyped-call]
    report.write(str(file))
