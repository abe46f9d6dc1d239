"""Runs each file in `cases/ROLE` as a test of that role. `role_case.py` describes the format."""

import importlib
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from pyinfra.api.exceptions import PyinfraError

from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.roles import preflight
from tests.roles.machine import cluster_data
from tests.roles.role_case import CASES, BadCase, Case, load, run
from tests.roles.test_preflight import GOOD, NOW_S

WITHOUT_CASES = {"backup", "members", "reset", "rollback", "rollout", "rotation", "scheduled_backups", "support"}
"""Roles whose steps involve several machines. tests/e2e/clusters runs them."""
ROLES = sorted(
    {file.parent.name for file in Path(preflight.__file__).parents[1].glob("*/__init__.py")} - {"lib"} - WITHOUT_CASES
)
FILES = sorted(CASES.glob("*/*.yaml"))


@pytest.fixture(scope="session")
def pki_directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Certificates for all cases, because creating keys takes most of the time."""
    return tmp_path_factory.mktemp("pki")


@pytest.fixture
def cluster(tmp_path: Path, pki_directory: Path) -> dict[str, Any]:
    return cluster_data(pki_directory, tmp_path / "admin.kubeconfig")


def arguments_of(case: Case) -> dict[str, Any]:
    """Returns the arguments of `shipping`, with the changes of the case."""
    given = dict(case.arguments)
    match case.role:
        case "base":
            python, dependencies, project = (
                str(given.get(key, usual))
                for key, usual in (("python", "3.11"), ("dependencies", "d1"), ("project", "p1"))
            )
            archives = Path(f"dependencies-{dependencies}.tar.gz"), Path(f"project-{project}.tar.gz")
            return {
                "wanted": Environment(
                    python, archives[0], dependencies, archives[1], project, given.get("compiled", True)
                )
            }
        case "runtime":
            images = given.get("images", {"busybox": "sha256:1"})
            return {
                "images": [
                    Image(name, f"docker.io/library/{name}:latest", Path(f"{name}.tar"), digest)
                    for name, digest in images.items()
                ],
            }
        case _:
            return given


def outcome(
    case: Case, cluster: Mapping[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> list[dict[str, list[str]]]:
    module: ModuleType = importlib.import_module(f"k8sfromscratch.roles.{case.role}")
    data = dict(cluster)
    for name, text in case.control_host.items():
        file = tmp_path / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        data["pki_directory"] = str(tmp_path / "pki")
    if case.role == "preflight":
        monkeypatch.setattr(preflight.time, "time", lambda: NOW_S)
        monkeypatch.setattr(preflight, "guard_cluster", lambda: "")  # see test_guards.py
        monkeypatch.setattr(preflight, "hold_lock", lambda: None)  # see test_lock.py
        monkeypatch.setattr(
            preflight,
            "_problems_by_host",
            {name: [] if name not in case.cluster["refused"] else ["swap is on"] for name in ("master-1", "worker-1")},
        )
    facts = {
        "ReadMachineFacts": lambda given: (
            None if given == "unreadable" else replace(GOOD, **{key: _frozen(value) for key, value in given.items()})
        )
    }
    placed = replace(case, arguments=arguments_of(case))
    return run(placed, module, getattr(module, case.role), data, {}, facts)


def _frozen(value: Any) -> Any:
    return tuple(_frozen(each) for each in value) if isinstance(value, list) else value


@pytest.mark.parametrize("file", FILES, ids=lambda file: f"{file.parent.name}-{file.stem}")
def test_case(file: Path, cluster: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    case = load(file)
    if case.refuses is None:
        assert outcome(case, cluster, tmp_path, monkeypatch) == case.operations
        return
    try:
        done = outcome(case, cluster, tmp_path, monkeypatch)
    except PyinfraError as error:
        assert case.refuses in str(error)
        return
    ((said,),) = (told for operation in done for told in operation.values())
    assert said.startswith("fail: ") and case.refuses in said


@pytest.mark.parametrize("role", ROLES)
def test_every_role_has_the_important_cases(role: str) -> None:
    names = {file.stem for file in FILES if file.parent.name == role}
    assert {"fresh_machine", "second_run"} < names, "and at least one of a machine that is partly as it should be"
    nothing = load(CASES / role / "second_run.yaml")
    assert nothing.operations == []


def test_every_case_belongs_to_a_known_role() -> None:
    assert {file.parent.name for file in FILES} == set(ROLES)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("about: x\nfacts: {CommandSucceeds: {all: true}}\n", "asserts nothing"),
        ("about: x\noperations: []\n", "gives no facts"),
        ("facts: {CommandSucceeds: {all: true}}\noperations: []\n", "what is it about"),
        ("about: x\nfact: {}\noperations: []\n", "unknown: fact"),
        ("about: x\nfacts: {A: 1}\noperations: []\nrefuses: y\n", "asserts nothing"),
    ],
)
def test_a_case_without_effect_is_an_error(tmp_path: Path, text: str, said: str) -> None:
    file = tmp_path / "case.yaml"
    file.write_text(text)
    with pytest.raises(BadCase, match=said):
        load(file)


@pytest.mark.parametrize(
    ("role", "facts", "said"),
    [
        ("checks", "{Files: {all: as wanted}}", "the role asks CommandSucceeds"),
        ("checks", "{CommandSucceeds: {kubelet.service: true}}", "0 entries of the case are about it"),
        (
            "checks",
            "{CommandSucceeds: {kubelet.service: true, node: true, all: true}}",
            "2 entries of the case are about it",
        ),
        ("checks", "{CommandSucceeds: {all: true}, Units: {}}", "the role never asks Units"),
        ("pki", "{Files: {/etc/passwd: as wanted}}", "the role asks Files of /etc/kubernetes/pki/ca.crt"),
        ("pki", "{Files: {all: as wanted, /etc/passwd: absent}}", "the role never asks Files: /etc/passwd"),
        ("pki", "{Files: {all: {mode: '600'}}}", "not a state"),
    ],
)
def test_a_case_contains_exactly_the_facts_that_the_role_reads(
    role: str, facts: str, said: str, tmp_path: Path, cluster: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / role / "case.yaml"
    file.parent.mkdir()
    file.write_text(f"about: x\ngroups: [workers]\nfacts: {facts}\noperations: []\n")
    with pytest.raises(BadCase, match=said):
        outcome(load(file), cluster, tmp_path, monkeypatch)
