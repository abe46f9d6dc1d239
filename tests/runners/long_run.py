"""The command line and the report of `make nightly` and `make soak`. Both search for faults, and gate nothing.

Each run has a new seed, from which the tests draw their generated cases. For each fault, the report has the command that
runs only the failed test, with the same seed and the same lab.
"""

import argparse
import os
import re
import secrets
import shlex
import shutil
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.steps import PYTHON, Group, Outcome, Runner, format_table, has_passed
from tests.support.programs import libvirtd
from tests.support.seeds import SEED_VARIABLE

Parts = Mapping[str, Sequence[Group]]

_FAILED_TEST = re.compile(r"^(?:FAILED|ERROR) (\S+\.py(?:::[\w:]+(?:\[.*?\])?)?)(?: - .*)?$", re.MULTILINE)
"""A line of pytest's summary."""


@dataclass(frozen=True)
class Search:
    name: str
    """That of the module, and of the target of make."""
    plan: Callable[[str], Parts]
    """Returns the groups of each part for a driver of libvirt's domains, `kvm` or `qemu`."""
    default_part: str
    checkout: Path = ROOT

    def main(self, argv: Sequence[str]) -> int:
        """Runs a part or a group, and writes the report. Returns the exit code."""
        parts = self.plan("qemu")
        options = self._parse(argv, parts)
        if any(group.needs_libvirt for group in select_groups(parts, options.part)):
            parts = self.plan(libvirtd.driver())
        groups = select_groups(parts, options.part)
        if options.only:
            groups = narrow_groups(groups, options.only)
        folder = self.checkout / f".{self.name}"
        report = folder / "report.md"
        report.unlink(missing_ok=True)
        shutil.rmtree(folder / "logs", ignore_errors=True)
        runner = Runner(self.checkout, folder / "logs", {**os.environ, SEED_VARIABLE: str(options.seed)})
        title = f"make {self.name}: {options.part}, with the seed {options.seed}"
        print(title, flush=True)
        raise_on_signals()
        try:
            runner.remove_leftovers(list_groups(parts))
            outcomes = runner.run(add_seed(group, options.seed) for group in groups)
        except KeyboardInterrupt:
            print("Interrupted. The run has no report.", file=sys.stderr)
            return 130
        report.write_text(f"# {title}\n\n{format_table(outcomes)}\n{self._describe_faults(outcomes, options.seed)}")
        print(f"\n{report.read_text()}\nThis report is in {report}.")
        return 0 if has_passed(outcomes) else 1

    def _parse(self, argv: Sequence[str], parts: Parts) -> argparse.Namespace:
        listing = [f"  {part}: {', '.join(group.name for group in groups)}" for part, groups in parts.items()]
        parser = argparse.ArgumentParser(
            prog=f"python -m {__package__}.{self.name}",
            epilog="\n".join(["The parts and their groups:", *listing]),
            formatter_class=argparse.RawDescriptionHelpFormatter,
        )
        names = list(dict.fromkeys([*parts, *(group.name for group in list_groups(parts))]))
        described = "a part or one group (default: %(default)s)"
        parser.add_argument("part", nargs="?", choices=names, default=self.default_part, metavar="PART", help=described)
        parser.add_argument("--seed", type=int, default=secrets.randbelow(10**9), help="default: a new one")
        parser.add_argument("--only", help="the name of a step, or the ID of a test in pytest")
        return parser.parse_args(argv)

    def _describe_faults(self, outcomes: Sequence[Outcome], seed: int) -> str:
        commands = []
        for outcome in outcomes:
            if outcome.result in ("passed", "not run"):
                continue
            tests = _FAILED_TEST.findall(outcome.log.read_text(errors="replace")) if outcome.step.paths else []
            for only in dict.fromkeys(tests or [outcome.step.name]):
                words = [f"{__package__}.{self.name}", outcome.group.name, f"--seed={seed}", "--only", only]
                commands.append(f"    sudo {PYTHON} -m {shlex.join(words)}\n")
        if not commands:
            return "The run found no fault.\n"
        return "Each command reproduces one fault. Turn it into a test of `make test`.\n\n" + "".join(commands)


def list_groups(parts: Parts) -> list[Group]:
    return [group for groups in parts.values() for group in groups]


def select_groups(parts: Parts, name: str) -> Sequence[Group]:
    """Returns the groups of a part, or the group with this name."""
    return [group for group in list_groups(parts) if group.name == name] or parts[name]


def narrow_groups(groups: Sequence[Group], only: str) -> list[Group]:
    """Returns the groups with only one step or test, and with its preparation and cleanup. Exits if none has it."""
    narrowed = []
    for group in groups:
        steps = []
        is_found = False
        for step in group.steps:
            has_test = step.has_tests_of(only.partition("::")[0])
            is_wanted = has_test or step.name == only
            is_found = is_found or is_wanted
            if has_test:
                steps.append(replace(step, paths=(only,), ignored=()))
            elif is_wanted or step.role != "test":
                steps.append(step)
        if is_found:
            narrowed.append(replace(group, steps=tuple(steps)))
    if not narrowed:
        raise SystemExit(f"--only: {only} is neither a step nor a test of {', '.join(group.name for group in groups)}")
    return narrowed


def add_seed(group: Group, seed: int) -> Group:
    """Passes the seed to Hypothesis. Other generators read it from the environment."""
    option = f"--hypothesis-seed={seed}"
    steps = [replace(step, command=(*step.command, option)) if step.paths else step for step in group.steps]
    return replace(group, steps=tuple(steps))
