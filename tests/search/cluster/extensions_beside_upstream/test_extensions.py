"""Upstream's apiserver and ours call the same extensions, and come to the same verdicts."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path

import pytest
import yaml

from tests.search.cluster.extensions_beside_upstream import answers, certificates, extensions, issuers
from tests.search.cluster.extensions_beside_upstream.certificates import Case, Credentials
from tests.search.cluster.extensions_beside_upstream.extensions import FAILS, Target
from tests.search.cluster.extensions_beside_upstream.servers import Api, Respond, run_both, serve_each
from tests.support.recorded.generated import RECORDED

pytestmark = pytest.mark.timeout(1800)

DIFFERENCES = yaml.safe_load((RECORDED / "extension_deviations.yaml").read_text())
BATCH = 100
SAMPLE = [(shape,) for shape in certificates.SHAPES] + [("signed", trait) for trait in certificates.TRAITS[::3]]
"""For the extensions that are slow to register. All kinds verify a certificate with the same code."""
Call = Callable[[Api, Sequence[Target]], list[str]]
Extensions = Mapping[Case, tuple[Credentials, Respond]]


@pytest.fixture(scope="module")
def apis(tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]) -> Iterator[tuple[Api, Api]]:
    needs("etcd")
    with run_both(tmp_path_factory.mktemp("apis")) as both:
        yield both


def is_explained(case: Case, theirs: str, ours: str) -> bool:
    verdict = "reject" if ours == FAILS else "accept" if theirs == FAILS else "change"
    entries = (traits for row in DIFFERENCES if row["we"] == verdict for traits in row["cases"])
    return any(set(traits) <= set(case) for traits in entries)


def judge(cases: Sequence[Case], theirs: Sequence[str], ours: Sequence[str]) -> None:
    assert FAILS in theirs and theirs[0] != FAILS, "the cases do not reach upstream"
    results = zip(cases, theirs, ours, strict=True)
    unexplained = [each for each in results if each[1] != each[2] and not is_explained(*each)]
    assert not unexplained, "\n".join(map(str, ["(case, upstream, we)", *unexplained]))


def compare(apis: Sequence[Api], folder: Path, call: Call, served: Extensions) -> None:
    cases = list(served)
    results: tuple[list[str], list[str]] = [], []
    for start in range(0, len(cases), BATCH):
        batch = [served[case] for case in cases[start : start + BATCH]]
        with serve_each(folder, batch) as ports:
            targets = [Target(port, each.bundle) for port, (each, _) in zip(ports, batch, strict=True)]
            for api, found in zip(apis, results, strict=True):
                found.extend(call(api, targets))
    judge(cases, *results)


def with_certificates(cases: Sequence[Case], respond: Respond) -> Extensions:
    return {case: (certificates.build(case), respond) for case in cases}


def with_answers(kind: str, changes: Mapping[str, answers.Change]) -> Extensions:
    credentials = certificates.build(("signed",))
    return {(kind, name): (credentials, answers.respond_with(change)) for name, change in changes.items()}


def test_certificates_of_admission_webhooks(apis: Sequence[Api], tmp_path: Path) -> None:
    served = with_certificates(certificates.list_cases(1000, seed=1), extensions.respond_properly)
    compare(apis, tmp_path, extensions.call_admission, served)


@pytest.mark.parametrize("version", ["v1", "v1beta1"])
@pytest.mark.parametrize("kind", ["validating", "mutating"])
def test_answers_of_admission_webhooks(apis: Sequence[Api], tmp_path: Path, kind: str, version: str) -> None:
    call = partial(extensions.call_admission, kind=kind, version=version)
    compare(apis, tmp_path, call, with_answers(version, answers.ADMISSION))


def test_certificates_of_extension_apiservers(apis: Sequence[Api], tmp_path: Path) -> None:
    compare(apis, tmp_path, extensions.call_apiservers, with_certificates(SAMPLE, extensions.respond_properly))


def test_conversion_webhooks(apis: Sequence[Api], tmp_path: Path) -> None:
    served = with_certificates(SAMPLE, answers.respond_with(answers.CONVERSION["proper"]))
    compare(apis, tmp_path, extensions.call_conversion, {**served, **with_answers("v1", answers.CONVERSION)})


@pytest.mark.parametrize("subject", ["certificates", "answers"])
def test_issuers(tmp_path: Path, needs: Callable[..., None], subject: str) -> None:
    """An apiserver with an unreadable bundle would not start."""
    needs("etcd")
    if subject == "answers":
        played = {("signed", name): issuer for name, issuer in issuers.ANSWERS.items()}
    else:
        played = {case: issuers.Issuer() for case in SAMPLE if not case[-1].startswith("bundle: ")}
    served = [(certificates.build(case), issuer.respond) for case, issuer in played.items()]
    with serve_each(tmp_path, served) as ports:
        targets = [Target(port, each.bundle) for port, (each, _) in zip(ports, served, strict=True)]
        (tmp_path / "issuers").write_text(issuers.build_configuration(targets))
        with run_both(tmp_path, f"--authentication-config={tmp_path}/issuers") as apis:
            pairs = list(zip(played.values(), targets, strict=True))
            judge(list(played), *([issuer.log_in(api, target) for issuer, target in pairs] for api in apis))
