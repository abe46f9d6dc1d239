"""Adds the probable reason to a failed test, from what its machine shows.

A leftover file, a changed file or a firewall's rule can be harmless. It counts as a cause only together with a failure
that it can explain. The first of them also replaces the remedy, so that a failure keeps one piece of advice.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from k8sfromscratch.provisioning.check.decisions.deployments import describe_changed_files
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding, split_problem
from k8sfromscratch.provisioning.model.decisions.observations import Clues, Observed

OF_PACKETS = ("ports", "pod network", "Services", "DNS")
OF_PODS = ("pods", "logs and exec", "pod network", "Services", "DNS")
RULES_MAX = 3
"""A firewall can have hundreds of rules."""


def needs_clues(finding: Finding) -> bool:
    return not finding.is_warning and (bool(finding.service) or finding.topic in OF_PACKETS)


def add_clues(findings: Sequence[Finding], machines: Sequence[Observed], clues: Mapping[str, Clues]) -> list[Finding]:
    """Also removes the warnings that have become part of a failure."""
    explained = [finding if finding.is_warning else _explain(finding, machines, clues) for finding in findings]
    causes = [finding.cause for finding in explained if not finding.is_warning]
    return [
        finding
        for finding in explained
        if not finding.is_warning or not any(finding.cause in cause for cause in causes)
    ]


def _explain(finding: Finding, machines: Sequence[Observed], clues: Mapping[str, Clues]) -> Finding:
    reasons: list[tuple[str, str]] = []
    for machine in machines:
        found = clues.get(machine.name, Clues())
        if machine.name == finding.machine:
            reasons += _list_reasons(finding, machine, found)
        elif not finding.machine and finding.topic == "pod network" and not reasons:
            reasons += [(text, "") for text, _ in _list_rules(machine.name, found)]
    concerned = [finding.machine] if finding.machine else [machine.name for machine in machines if machine.is_master]
    for name in concerned:
        if error := clues.get(name, Clues()).errors.get(finding.service):
            reasons.append((f"the last error of {finding.service} on {name} is: {error}", ""))
            break
    cause = "; ".join((finding.cause, *(text for text, _ in reasons)))
    return replace(finding, cause=cause, remedy=next((remedy for _, remedy in reasons if remedy), finding.remedy))


def _list_reasons(finding: Finding, machine: Observed, clues: Clues) -> Iterator[tuple[str, str]]:
    """Yields each reason with its remedy, the most certain one first."""
    name = machine.name
    is_of_plugin = finding.topic in ("pod network", "Services") or "network" in finding.cause.lower()
    if is_of_plugin and finding.topic != "requirements":
        for problem in machine.review.other_plugins:
            yield split_problem(name, problem)
    if finding.topic in OF_PODS and machine.found and machine.found.changed_files:
        yield describe_changed_files(name, machine.found.changed_files), APPLY
    if finding.topic in OF_PACKETS:
        for problem, command in [*clues.devices.items()][:RULES_MAX]:
            yield f"{problem} on {name}", f"run `{command}` on {name}"
        yield from _list_rules(name, clues)


def _list_rules(name: str, clues: Clues) -> Iterator[tuple[str, str]]:
    if rules := clues.dropping_rules:
        listed = ", ".join(f"`{rule}`" for rule in rules[:RULES_MAX])
        more = f" and {len(rules) - RULES_MAX} more such rules" if len(rules) > RULES_MAX else ""
        yield f"the firewall of {name} has {listed}{more}", f"let the firewall of {name} accept these packets"
