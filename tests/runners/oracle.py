"""Compares our controllers and our scheduler with upstream's.

    replay [PATTERN]    runs the scenarios with our components, and prints the differences from the recorded results
    record [PATTERN]    runs the scenarios with upstream's programs, and stores their results
    generate            runs random scenarios on both sides, and prints small cases that differ

PATTERN is a regular expression for the names of scenarios. A difference has the form `upstream's value | ours`.
"""

import argparse
import json
import logging
import sys
from collections.abc import Sequence
from pathlib import Path

from tests.support.oracle.catalog import THEMES, list_scenarios, locate_recording, replay
from tests.support.oracle.differences import Judge
from tests.support.oracle.generated.case import Case
from tests.support.oracle.generated.search import Search, generate, select_smallest
from tests.support.oracle.results import Result, read_results, write_results
from tests.support.oracle.upstream import run_theirs
from tests.support.seeds import FIRST_SEED

CASES_PER_CONTROL_PLANE = 250
"""The objects of earlier cases stay, and slow down upstream's programs."""


def replay_scenarios(flags: argparse.Namespace) -> int:
    judge = Judge([]) if flags.all else Judge.load()
    results = {
        name: lines for theme in THEMES for name, lines in replay(theme, judge, flags.pattern, flags.seed).items()
    }
    different = [name for name in results if results[name]]
    print(*(line for name in different for line in results[name]), sep="\n")
    print(f"{len(different)} of {len(results)} scenarios differ:", *different)
    return 1 if different or not results else 0


def record_scenarios(flags: argparse.Namespace) -> int:
    scenarios = [each for theme in THEMES for each in list_scenarios(theme, flags.pattern)]
    if not scenarios:
        sys.exit(f"no scenario matches {flags.pattern!r}")
    results: dict[str, Result] = {}
    for has_heartbeats in (False, True):  # apart, because a busy machine delays heartbeats and then fails all nodes
        if part := [each for each in scenarios if each.has_heartbeats == has_heartbeats]:
            results |= run_theirs(part, flags.parallel, flags.timeout_factor)
    for theme in THEMES:
        path = locate_recording(theme)
        known = read_results(path) | results
        write_results(path, {each.name: known[each.name] for each in list_scenarios(theme) if each.name in known})
    print(f"recorded {len(results)} scenarios")
    return 0


def search_cases(flags: argparse.Namespace) -> int:
    def run_upstream(cases: Sequence[Case], repetition: int) -> dict[str, Result]:
        path = flags.cache and flags.cache / f"{repetition}.jsonl"
        results = read_results(path) if path else {}
        missing = [case.to_scenario() for case in cases if case.name not in results]
        for first in range(0, len(missing), CASES_PER_CONTROL_PLANE):
            print(f"upstream: {len(missing) - first} cases left", flush=True)
            part = missing[first : first + CASES_PER_CONTROL_PLANE]
            results |= run_theirs(part, flags.parallel, flags.timeout_factor * (2 if repetition else 1))
            if path:
                path.parent.mkdir(parents=True, exist_ok=True)
                write_results(path, results)
        return results

    cases = [generate(seed) for seed in range(flags.first, flags.first + flags.count)]
    cases = [case for case in cases if case.name.startswith(flags.prefix)]
    search = Search(run_upstream, Judge.load())
    suspects = search.compare(cases)
    confirmed = search.confirm(suspects, flags.repetitions)
    for finding in search.shrink(select_smallest(confirmed), flags.rounds):
        print(*(f"# {line}" for line in finding.differences), sep="\n")
        print(f"{finding.case.name}:\n  kinds: {finding.case.kinds}\n  actions:")
        print(*(f"    - {json.dumps(action)}" for action in finding.case.actions), sep="\n")
    print(f"{len(cases)} cases, {len(suspects)} differ once, {len(confirmed)} differ in each repetition")
    return 1 if confirmed else 0


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(required=True)
    replaying, recording, generating = (commands.add_parser(name) for name in ("replay", "record", "generate"))
    for command, run in ((replaying, replay_scenarios), (recording, record_scenarios), (generating, search_cases)):
        command.set_defaults(run=run)
    for command in (replaying, recording):
        command.add_argument("pattern", nargs="?", default="")
    replaying.add_argument("--all", action="store_true", help="also print the differences that have a reason")
    replaying.add_argument("--seed", type=int, default=0, help="selects random names and breaks ties")
    for command, parallel in ((recording, 12), (generating, 40)):
        command.add_argument("--parallel", type=int, default=parallel, help="number of scenarios at the same time")
        command.add_argument(
            "--timeout-factor", type=float, default=1.0, help="multiplies waiting times, for a busy machine"
        )
    generating.add_argument("--first", type=int, default=FIRST_SEED, help="first seed")
    generating.add_argument("--count", type=int, default=2000, help="number of seeds")
    generating.add_argument("--prefix", default="", help="run only cases whose names begin with it, such as job")
    generating.add_argument("--repetitions", type=int, default=4, help="further runs of a case that differs")
    generating.add_argument("--rounds", type=int, default=10, help="maximum number of rounds that shrink a case")
    generating.add_argument("--cache", type=Path, help="folder that keeps upstream's results for later runs")
    flags = parser.parse_args(argv)
    logging.basicConfig(level=logging.ERROR)  # many scenarios cause warnings on purpose
    return int(flags.run(flags))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
