"""Runs generated cases on both control planes, and reduces those that differ to small ones.

    cases ──► differ? ──► cut after the first difference ──► repeat upstream's run ──► remove actions ──► findings

Upstream's controllers race with each other and break ties at random. So a case is a finding only if upstream returns the
same result in each repetition, and ours differs from it.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random

from tests.support.oracle.differences import Judge
from tests.support.oracle.generated import batch, cluster, workloads
from tests.support.oracle.generated.case import Case
from tests.support.oracle.ours import run_ours
from tests.support.oracle.results import Result

GENERATORS = (
    *[batch.generate_job] * 5,
    *[workloads.generate_deployment] * 3,
    *[workloads.generate_stateful_set] * 3,
    *[workloads.generate_daemon_set] * 2,
    *[cluster.generate_placements] * 2,
    workloads.generate_replica_set,
    workloads.generate_budget,
    workloads.generate_autoscaler,
    batch.generate_cron_job,
    cluster.generate_service,
    cluster.generate_mirroring,
    cluster.generate_quota,
    cluster.generate_garbage,
    cluster.generate_volumes,
    cluster.generate_taints,
)
"""Controllers with more rules get more cases."""
CASES_PER_CLUSTER = 25
"""On virtual time. The objects of earlier cases stay, and slow down the later ones."""

Runner = Callable[[Sequence[Case], int], Mapping[str, Result]]
"""Returns the results by the names of the cases. The number counts the repetitions."""


def generate(seed: int) -> Case:
    return GENERATORS[seed % len(GENERATORS)](Random(seed))


@dataclass(frozen=True)
class Finding:
    case: Case
    """Its last action causes the differences."""
    differences: Sequence[str]

    @property
    def signature(self) -> tuple[str, ...]:
        """The fields that differ. Findings with the same signature probably have the same cause."""
        fields = {re.sub(r"^.*?\] |/\S+|:.*", "", line) for line in self.differences}
        return self.case.kinds, *sorted(fields)


def run_our_cases(cases: Sequence[Case], theirs: Mapping[str, Result]) -> dict[str, Result]:
    """Runs cases on virtual time, each on the day of upstream's run."""
    results: dict[str, Result] = {}
    for day in {theirs[case.name].started_at.date() for case in cases}:
        chosen = [case for case in cases if theirs[case.name].started_at.date() == day]
        for first in range(0, len(chosen), CASES_PER_CLUSTER):
            part = chosen[first : first + CASES_PER_CLUSTER]
            results |= run_ours([case.to_scenario() for case in part], theirs[part[0].name].started_at)
    return results


@dataclass
class Search:
    run_upstream: Runner
    judge: Judge

    def compare(self, cases: Sequence[Case]) -> list[Finding]:
        """Returns a finding for each case that differs in one run."""
        cases = list({case.name: case for case in cases}.values())
        theirs = self.run_upstream(cases, 0)
        ours = run_our_cases(cases, theirs)
        findings = (self._find_first(case, theirs[case.name], ours[case.name]) for case in cases)
        return [finding for finding in findings if finding is not None]

    def _find_first(self, case: Case, theirs: Result, ours: Result) -> Finding | None:
        for count, (left, right) in enumerate(zip(theirs.steps, ours.steps, strict=False), 1):
            if differences := self.judge.compare_steps(case.name, left, right):
                return Finding(replace(case, actions=case.actions[:count]), differences)
        return None

    def confirm(self, findings: Sequence[Finding], repetitions: int) -> list[Finding]:
        """Returns the findings whose differences are the same in each further run of upstream."""
        ours: dict[str, Result] = {}
        for number in range(1, repetitions + 1):
            cases = list({each.case.name: each.case for each in findings}.values())
            theirs = self.run_upstream(cases, number)
            ours = ours or run_our_cases(cases, theirs)
            findings = [
                each
                for each in findings
                if (again := self._find_first(each.case, theirs[each.case.name], ours[each.case.name]))
                and again.case == each.case
                and _strip_names(again) == _strip_names(each)
            ]
        return list(findings)

    def shrink(self, findings: Sequence[Finding], rounds: int) -> list[Finding]:
        """Makes each finding smaller by one action or one argument in each round, as long as its signature stays."""
        smallest, shrinking = list(findings), list(range(len(findings)))
        for _ in range(rounds):
            candidates = {i: list(smallest[i].case.list_smaller()) for i in shrinking}
            found = self.compare([case for cases in candidates.values() for case in cases])
            shrinking = []
            for i, cases in candidates.items():
                similar = [
                    each
                    for each in found
                    if each.signature == smallest[i].signature
                    and any(case.actions[: len(each.case.actions)] == each.case.actions for case in cases)
                ]
                if similar:
                    smallest[i] = min(similar, key=_measure)
                    shrinking.append(i)
        return smallest


def select_smallest(findings: Sequence[Finding]) -> list[Finding]:
    """Returns the smallest finding for each signature."""
    return list({each.signature: each for each in sorted(findings, key=_measure, reverse=True)}.values())


def _measure(finding: Finding) -> tuple[int, int]:
    return len(finding.case.actions), len(str(finding.case.actions))


def _strip_names(finding: Finding) -> list[str]:
    """Returns the differences without the scenario's name, which changes with the actions."""
    return [line.replace(line.split()[0], "") for line in finding.differences]
