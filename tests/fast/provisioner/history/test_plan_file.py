"""The file of `plan --out`: its content, and the errors for other files."""

from dataclasses import replace
from pathlib import Path

import pytest

from k8sfromscratch import __version__
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands.plans import plan_file
from k8sfromscratch.provisioning.commands.plans.planning import Planned, Scope
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.history.decisions.review import Basis
from k8sfromscratch.provisioning.plan import THIS_HOST, Change, Plan
from tests.support.checks.error_codes import naming

BASIS = Basis("digest", 4, 3)
CHANGE = Change("master-1", "update", "/etc/a", "content")
SCOPE = Scope(True, ("masters",), {"allow_outdated": True})


@pytest.fixture
def file(tmp_path: Path) -> Path:
    plan = Plan((replace(CHANGE, diff="+hunter2"), Change(THIS_HOST, "create", "/srv/ann/pki")))
    plan_file.write_plan(tmp_path / "plan.json", "shop", SCOPE, Planned(plan, BASIS))
    return tmp_path / "plan.json"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_the_file_has_the_options_and_the_changes_of_the_cluster(file: Path, encoding: str) -> None:
    file.write_text(file.read_text(), encoding, newline="\r\n")
    assert plan_file.read_plan(file) == plan_file.PlanFile(__version__, "shop", SCOPE, BASIS, (CHANGE,), None)


def test_each_change_since_the_plan_is_a_reason(file: Path) -> None:
    saved = plan_file.read_plan(file)
    assert plan_file.list_reasons(saved, BASIS, (CHANGE,)) == []
    for basis, changes in ((Basis("other", 4, 3), (CHANGE,)), (Basis("digest", 5, 3), (CHANGE,)), (BASIS, ())):
        assert len(plan_file.list_reasons(saved, basis, changes)) == 1


@pytest.mark.parametrize(
    ("old", "new", "code"),
    [
        (__version__, "0.0.1", Code.PLAN_OUTDATED),
        ("allow_outdated", "file", Code.INVALID_ARGUMENTS),
        ('"basis"', '"other"', Code.INVALID_ARGUMENTS),
        ("{", "", Code.INVALID_ARGUMENTS),
    ],
)
def test_another_file_is_refused(file: Path, old: str, new: str, code: Code) -> None:
    file.write_text(file.read_text().replace(old, new))
    with pytest.raises(SpecError, match=naming(code, str(file))):
        plan_file.read_plan(file)


def test_only_an_earlier_plan_is_replaced(file: Path) -> None:
    plan_file.clear_output(file)
    assert not file.exists()
    file.write_text("name: shop")
    for path in (file, file.parent, file.parent / "missing" / "plan.json"):
        with pytest.raises(SpecError, match=naming(Code.OUTPUT_PATH_UNUSABLE)):
            plan_file.clear_output(path)
    assert file.read_text() == "name: shop"
