"""`kfs cluster check`: runs `tasks.check`, and prints its diagnosis as text, as JSON, or for JUnit."""

import argparse
import json
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

from k8sfromscratch.provisioning.check.decisions.findings import TOPICS, Diagnosis, Finding, Topic
from k8sfromscratch.provisioning.check.decisions.machines import judge_machines
from k8sfromscratch.provisioning.check.decisions.observations import Observed
from k8sfromscratch.provisioning.cluster.home import KEEPS_STOPPED
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.managed.cluster import ManagedCluster
from k8sfromscratch.provisioning.runner.run import NoMachine, build_call

CHECK = "k8sfromscratch.tasks.check"


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    found = _diagnose(cluster)
    if arguments.json:
        fields = ("topic", "machine", "cause", "remedy", "is_warning")
        findings = [{name: asdict(each)[name] for name in fields} for each in found.findings]
        topics = {topic: _summarize(found, topic) for topic in TOPICS}
        selection.print_json(
            {"name": cluster.name, "succeeded": not found.failures, "topics": topics, "findings": findings}
        )
    else:
        print(*format_lines(cluster.name, found), sep="\n")
    if arguments.junit:
        write_junit(arguments.junit, cluster.name, found)
    return selection.FAILED if found.failures else 0


def _diagnose(cluster: ManagedCluster) -> Diagnosis:
    try:
        text = cluster.build_pyinfra().read_report(
            lambda file: (build_call(CHECK, {"file": file}), {KEEPS_STOPPED: True})
        )
    except NoMachine as error:  # pyinfra runs no deploy then
        masters = cluster.spec.masters if isinstance(cluster.spec.masters, int) else len(cluster.spec.masters)
        machines = [
            Observed(name, "", number < masters, None, error.reasons.get(name, ""), is_reached=False)
            for number, name in enumerate(cluster.machine_names)
        ]
        return Diagnosis(tuple(judge_machines(machines)), dict.fromkeys(TOPICS, "no machine responds"))
    found = json.loads(text)
    return Diagnosis(tuple(Finding(**each) for each in found["findings"]), found["skipped"])


def _summarize(found: Diagnosis, topic: Topic) -> str:
    if warnings := [each.is_warning for each in found.findings if each.topic == topic]:
        return "warning" if all(warnings) else "failed"
    return "skipped" if topic in found.skipped else "passed"


def format_lines(name: str, found: Diagnosis) -> Iterator[str]:
    for topic in TOPICS:
        result = _summarize(found, topic)
        reason = f" ({found.skipped[topic]})" if result == "skipped" else ""
        yield f"{result.upper() if result == 'failed' else result:8} {topic}{reason}"
    for each in sorted(found.findings, key=lambda each: each.is_warning):
        yield f"\n{'Warning' if each.is_warning else 'Failure'}: {each.cause}\n  What to do: {each.remedy}"
    yield f"\nThe cluster {name} is {'not healthy' if found.failures else 'healthy'}."


def write_junit(file: Path, name: str, found: Diagnosis) -> None:
    """Writes one test case for each topic."""
    from junitparser import Failure, JUnitXml, Skipped, TestCase, TestSuite

    suite, report = TestSuite(name), JUnitXml()
    for topic in TOPICS:
        case, result = TestCase(topic, "kfs cluster check"), _summarize(found, topic)
        # A line of a log can have characters that XML forbids.
        text = "\n".join("".join(filter(str.isprintable, str(each))) for each in found.findings if each.topic == topic)
        if result == "warning":
            case.system_out = text
        elif result != "passed":
            case.result = [Failure(text) if result == "failed" else Skipped(found.skipped[topic])]
        suite.add_testcase(case)
    report.add_testsuite(suite)
    report.update_statistics()  # type: ignore[no-untyped-call]
    report.write(str(file))
