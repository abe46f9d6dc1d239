"""Builds the sections of docs/conformance.md that have results, and those of its appendix."""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.conformance import gateway_api, nfs, selection
from tests.runners.conformance.suite import AUTOSCALING, CONFORMANCE, DONE, Reasons, Result, find_reason

PAGE = ROOT / "docs" / "conformance.md"
APPENDIX = ROOT / "docs" / "appendix" / "skipped_specs.md"
REQUIRED = "Conformance specs"
FURTHER = "Further specs"
SECTIONS: Reasons = {
    REQUIRED: [re.escape(CONFORMANCE)],
    "Gateway API": [re.escape(gateway_api.TAG)],
    "Specs of NetworkPolicies": [selection.POLICIES],
    "Specs of load balancers": [r"\[Feature:LoadBalancer\]"],
    "Specs of dual stack": [selection.DUAL_STACK],
    "Specs of autoscaling": [re.escape(AUTOSCALING)],
    "Specs of resizing pods": [r"\[Feature:InPlacePodVerticalScaling\]", r"FeatureGate:InPlacePod.*\[Beta\]"],
    "Specs with containerd 2": [selection.CONTAINERD_2],
    "Specs with other settings": [selection.BOOTSTRAP_TOKENS, selection.POD_COLLECTOR, selection.NO_INGRESS],
    "Specs of dynamic resource allocation": [r"\[DRA\].*\[(Feature:|Alpha\]|Beta\])"],
    "Specs of other features": [r"^\[sig-(?!storage).*\[(Feature:|Alpha\]|Beta\])"],
    "Specs for the class `shared`": [r"\[Driver: shared\]"],
    "Specs with upstream's CSI sidecars": ["CSI Mock", "MutableCSINodeAllocatableCount", "Volume metrics"],
    "Specs with NFS": [nfs.SPECS],
    "Specs of further features of storage": [r"\[Feature:"],
    FURTHER: [""],
}
"""Regular expressions for the names of each section's specs. A spec belongs to the first section that matches."""
_MESSAGE_LENGTH_MAX = 110


@dataclass(frozen=True)
class Run:
    commit: str
    release: str
    """That of the suite."""
    specs: Sequence[str]
    """All specs of the suite."""
    results: Sequence[Result]
    """Oldest first."""
    left_out: Reasons
    failing: Reasons
    plugin: str = ""
    """The title of the user's network plugin. All specs then belong to its section."""


Attempts = Mapping[str, Sequence[Result]]
"""The results of each spec that has run, oldest first."""


def update_page(text: str, run: Run) -> str:
    """Replaces each section of the page for whose specs the run has all results."""
    return _replace_sections(text, run, _build_results)


def update_appendix(text: str, run: Run) -> str:
    """Replaces the same sections in the appendix with the skipped specs."""
    return _replace_sections(text, run, _build_omissions)


def _replace_sections(text: str, run: Run, build: Callable[[Run, Attempts, Mapping[str, str]], str]) -> str:
    sections = defaultdict[str, list[str]](list)
    for name in run.specs:
        sections[f"Specs with {run.plugin}" if run.plugin else find_reason(name, SECTIONS)].append(name)
    excluded = {name: why for name in run.specs if CONFORMANCE not in name and (why := find_reason(name, run.left_out))}
    attempts = defaultdict[str, list[Result]](list)
    for result in run.results:
        attempts[result.name].append(result)
    for title, names in sections.items():
        if all(name in attempts or name in excluded for name in names):
            own = {name: attempts[name] for name in names if name not in excluded}
            section = build(run, own, {name: excluded[name] for name in names if name in excluded})
            if f"## {title}\n" not in text:
                text = text.replace(f"## {FURTHER}\n", f"## {title}\n\n## {FURTHER}\n")
            before, _, rest = text.partition(f"## {title}\n")
            text = f"{before}## {title}\n\n{section}" + "".join(rest.partition("\n## ")[1:])
    return text


def _build_results(run: Run, attempts: Attempts, excluded: Mapping[str, str]) -> str:
    last = [results[-1] for results in attempts.values()]
    passed = [result.name for result in last if result.outcome == "passed"]
    skipped = sum(result.outcome == "skipped" for result in last)
    failed = [
        (_name_briefly(result.name), find_reason(result.name, run.failing) or _shorten(result.reason or result.outcome))
        for result in last
        if result.outcome not in DONE
    ]
    repeated = [(_name_briefly(name), len(attempts[name])) for name in passed if attempts[name][0].outcome != "passed"]
    summary = (
        f"At commit {run.commit}, **{len(passed):,} of {len(last) - skipped:,} specs** of the suite {run.release} pass.\n"
        f"{len(repeated):,} of them passed only when repeated."
        f" Another {skipped:,} skipped themselves, and {len(excluded):,} were left out.\n"
    )
    parts = (
        summary,
        _build_table(("group", "passed", "failed", "skipped", "left out"), _count_groups(last, excluded)),
        _build_table(("failed spec", "reason"), failed),
        _build_table(("spec that passed only when it was repeated", "runs"), repeated),
    )
    return "\n".join(filter(None, parts))


def _build_omissions(run: Run, attempts: Attempts, excluded: Mapping[str, str]) -> str:
    last = (results[-1] for results in attempts.values())
    skipped = Counter(_shorten(result.reason) for result in last if result.outcome == "skipped")
    parts = (
        _build_table(("message with which specs skip themselves", "specs"), skipped.most_common()),
        _build_table(("reason for leaving specs out", "specs"), Counter(excluded.values()).most_common()),
    )
    return "\n".join(filter(None, parts)) or "None.\n"


def _count_groups(results: Iterable[Result], excluded: Iterable[str]) -> list[tuple[object, ...]]:
    counts = defaultdict[str, Counter[str]](Counter)
    for name, outcome in (*((each.name, each.outcome) for each in results), *((name, "left out") for name in excluded)):
        group = re.search(r"\[sig-([\w-]+)\]", name)
        counts[group[1] if group else "storage"][outcome] += 1  # those for external drivers have no group
    return [
        (group, each["passed"], each["failed"] + each["broken"], each["skipped"], each["left out"])
        for group, each in sorted(counts.items())
    ]


def _build_table(titles: Sequence[str], rows: Sequence[Sequence[object]]) -> str:
    lines = (titles, ["---"] * len(titles), *rows) if rows else ()
    return "".join(f"| {' | '.join(_escape(str(cell)) for cell in line)} |\n" for line in lines)


def _name_briefly(spec: str) -> str:
    """Returns the name of a spec without its tags: `Pods should run`."""
    return " ".join(re.sub(r"\[[^\]]*\]+", " ", spec).split())


def _shorten(message: str) -> str:
    if re.search(r"(?i)driver .*(does not|doesn't|only supports)", message):
        return "The driver lacks the feature"
    return re.sub(r"^(skipped - |\[FAILED\] )| -+ skipping$", "", message)[:_MESSAGE_LENGTH_MAX]


def _escape(text: str) -> str:
    return re.sub(r"([|*<>\[\]_`])", r"\\\1", text)
