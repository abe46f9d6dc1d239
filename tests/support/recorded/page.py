"""Generates docs/compatibility.md from the recorded requests and the reasons for differences.

A test checks that the page is up to date:

python -m tests.support.recorded.page
"""

from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import yaml

from tests.support.oracle.differences import Judge
from tests.support.recorded import corpus, mutations
from tests.support.recorded.corpus import Scenario
from tests.support.recorded.deviations import Deviations

ROOT = Path(__file__).resolve().parents[3]
RECORDED = ROOT / "tests/support/recorded/data"
PAGE = ROOT / "docs" / "compatibility.md"

_HEAD = """# Compatibility with upstream

The tests send {steps} requests in {scenarios} scenarios to our apiserver, and compare the answers with those of a real
kube-apiserver 1.34.3. This page lists all differences.

- `tests/support/recorded/data/requests/*.yaml` contains the requests. Each scenario has its own namespace, and its steps depend on
  each other.
- `tests/support/recorded/data/answers/*.json` contains the recorded answers: status, reason, causes and messages, objects with their
  defaults, and the cells of tables. For each write, they also contain the watch events, with the fields that have changed.
- `tests/support/recorded/data/deviations.yaml` contains the differences with their reasons. A difference without a reason fails the
  test, and so does a reason without a difference.

1.34.3 is the newest release that conda-forge packages. To record the answers again, run `scripts/record_answers.py` with
upstream's binary and with etcd 3.5.13 or later.

`python -m tests.support.recorded.page` generates this page.

| theme | scenarios | requests |
|---|---|---|
"""
_MUTATIONS = """
## Objects with one wrong field

The tests also create {count} objects in which one field is absent, empty, malformed, negative, too large or repeated. They
compare the status, and the reason and field of each cause. `tests/support/recorded/data/mutation_deviations.yaml` names each object that differs.

| reason | objects |
|---|---|
"""
_EXTENSIONS = """
## Webhooks, extension apiservers and OIDC issuers

Both apiservers also call admission webhooks with 1,000 generated certificates and CA bundles, and the other extensions
with a sample of them. Webhooks and issuers give 250 unusual responses. The verdicts differ only in these cases:

| we | case |
|---|---|
"""
_CONTROLLERS = """
Our apiserver caches the results of a conversion webhook. It converts an object once for each requested version, and
again after the object has changed. Upstream calls the webhook for each GET that needs a conversion.

## Controllers and scheduler

The tests also run the scenarios of `tests/support/oracle/scenarios` with our controllers and our scheduler. They compare objects,
events and the order of pods with the recorded results of upstream 1.34.3. `tests/support/oracle/deviations.yaml` contains the
differences:

| kind | difference |
|---|---|
"""
_OTHERS = """
## Published paths

The tests request each path that upstream lists at `/` or in its OpenAPI document. We omit the checks of its own post-start
hooks, and the check `log`, which tests a thread of its logging library. They also compare the name, the parameters and
the results of each OpenAPI operation.

For security, `--profiling` is off by default ([CIS 1.2.15](security.md)). Without it, neither apiserver serves
`/debug/pprof` or `/debug/flags/v`. If ours has several workers, a path below `/debug` applies to the worker that answers.

## Kubelet

[Written and generated pods](contributing/nightly.md#compare-the-kubelet-with-upstreams) run on both kubelets. Besides
later releases, timing and the words of messages, these differences remain:

| kind | difference |
|---|---|
| Security | Volumes in memory have `nosuid` and `nodev` |
| Security | Volumes that the kubelet writes have [other limits](security.md#limits-on-a-node), and downwardAPI volumes are on the disk |
| Security | The response to a probe can have 256 KiB of headers instead of 10 MiB |
| Upstream's flaw | A downwardAPI volume shows two annotations that the pod does not have |
| Upstream's flaw | With containerd 1.6, a pod with `runAsGroup` but no `runAsUser` gets no sandbox |
| Upstream's flaw | A mount inside a ConfigMap or Secret fails if it is a new file, or if the outer path is relative |
| Upstream's flaw | The Referer of a redirected probe contains the fragment of its path |
"""
_OBJECTS = """
## Objects with all fields

The tests also store objects in which every field of every kind occurs. `tests/support/recorded/data/object_deviations.yaml` contains the
differences:

| reason |
|---|
"""
_STATUSES = """## Invalid statuses that we store

A rejected status would freeze a pod's phase, readiness and addresses. So the apiserver accepts all that our kubelets can
report, also the earlier ones during an upgrade. It does not check:

- the `qosClass` of mirror pods and of pods with pod-level resources, because our earlier kubelets change it;
- a container's `user`, because kubelets copy it from the runtime, and an image can name any number;
- a container's `allocatedResourcesStatus`, because kubelets repeat an ID if devices share their first CDI name;
- whether a restart rule matches the exit code, because the kubelet can decide on a run that the stored status lacks."""
_SECTIONS = (
    ("Gap: ", "## Missing behavior"),
    ("Security: ", "## Security restrictions"),
    ("Cost: ", "## Differences with a measured cost"),
    ("Invalid request: ", "## Other answers to invalid requests"),
    ("Kubelets: ", _STATUSES),
    ("", "## Other messages, and changes in releases after 1.34"),
)


def page(scenarios: Sequence[Scenario], deviations: Deviations) -> str:
    steps = Counter[str]()
    count = Counter(scenario.theme for scenario in scenarios)
    for scenario in scenarios:
        steps[scenario.theme] += len(scenario.steps)
    text = _HEAD.format(steps=steps.total(), scenarios=len(scenarios))
    text += "".join(f"| {theme} | {count[theme]} | {steps[theme]} |\n" for theme in sorted(count))
    rows = {row.why: len(row.where) for row in deviations.rows}
    for prefix, title in _SECTIONS:
        chosen = {why: where for why, where in rows.items() if why.startswith(prefix)}
        rows = {why: where for why, where in rows.items() if why not in chosen}
        if not chosen:
            continue
        text += f"\n{title}\n\n| reason | answers |\n|---|---|\n"
        text += "".join(f"| {_sentence(why.removeprefix(prefix))} | {where} |\n" for why, where in chosen.items())
    text += "\n## Messages with other words\n\n| reason |\n|---|\n"
    text += "".join(f"| {_sentence(one.why)} |\n" for one in deviations.wordings)
    complete = Deviations.load(RECORDED / "object_deviations.yaml").rows
    text += _OBJECTS + "".join(f"| {_sentence(row.why)} |\n" for row in complete)
    text += _MUTATIONS.format(count=len(mutations.list_mutations()))
    invalid = Deviations.load(mutations.DEVIATIONS).rows
    text += "".join(f"| {_sentence(row.why)} | {len(row.where)} |\n" for row in invalid)
    extensions = yaml.safe_load((RECORDED / "extension_deviations.yaml").read_text())
    text += _EXTENSIONS + "".join(f"| {row['we']} | {row['why']} |\n" for row in extensions)
    reasons = (row.why.partition(": ") for row in Judge.load().deviations)
    return text + _CONTROLLERS + "".join(f"| {kind} | {_sentence(why)} |\n" for kind, _, why in reasons) + _OTHERS


def _sentence(why: str) -> str:
    return (why[0].upper() + why[1:]).replace("|", "\\|")


if __name__ == "__main__":
    PAGE.write_text(page(corpus.load(RECORDED / "requests"), Deviations.load(RECORDED / "deviations.yaml")))
