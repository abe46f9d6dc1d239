"""The text of a plan, its diffs, and the detection of dry runs."""

import pytest

from k8sfromscratch.provisioning.dry_run import has_dry_options
from k8sfromscratch.provisioning.plan import Change, Plan, build_diff


def test_changes_are_listed_by_machine_and_survive_json() -> None:
    changes = (
        Change("worker-1", "update", "/etc/a", "content", "-1\n+2"),
        Change("master-1", "create", "/etc/b"),
        Change("worker-1", "delete", "/etc/c"),
    )
    assert list(Plan.parse_json(Plan(changes).dump_json()).format_lines()) == [
        "Plan: 3 changes. Nothing was changed yet.",
        "  master-1: create /etc/b",
        "  worker-1: delete /etc/c, update /etc/a",
        "",
        "worker-1",
        "  ~ update /etc/a (content)",
        "      -1",
        "      +2",
        "  - delete /etc/c",
        "master-1",
        "  + create /etc/b",
    ]


def test_a_plan_with_problems_does_not_claim_that_nothing_changes() -> None:
    assert list(Plan().format_lines()) == ["No changes."]
    assert list(Plan(problems=("worker-1: full",)).format_lines()) == [
        "Problem: worker-1: full",
        "The plan is incomplete: correct the problems first.",
    ]


def test_a_diff_has_the_changed_lines_and_their_neighbors() -> None:
    assert build_diff("a\nb\nc\nd\n", "a\nb\nc\nD\x1b\n") == "@@ -3,2 +3,2 @@\n c\n-d\n+D?"


@pytest.mark.parametrize(
    "text",
    [
        "Environment=HTTP_PROXY=http://ada:hunter2@proxy:3128",
        "  password: hunter2",
        '"token": "hunter2"',
        "Environment=AWS_SECRET_ACCESS_KEY=hunter2",
        "client-key-data: hunter2",
        'authorization = "Basic hunter2"',
        "-----BEGIN EC PRIVATE KEY-----\nhunter2\n-----END EC PRIVATE KEY-----",
    ],
)
def test_a_diff_hides_secrets_that_others_have_added(text: str) -> None:
    for diff in (build_diff(text, ""), build_diff("", text), build_diff(f"{text}\na", f"{text}\nb")):
        assert "hunter2" not in diff and diff.startswith("@@")


@pytest.mark.parametrize(
    ("options", "is_dry"),
    [
        ("--dry", True),
        ("-y --dry", True),
        ("--debug-operations", True),
        ("--json", True),
        ("--json -vy", False),
        ("--json --yes", False),
        ("-y", False),
        ("", False),
        ("-- echo --dry", False),
    ],
)
def test_dry_runs_are_recognized(options: str, is_dry: bool) -> None:
    assert has_dry_options(["inventory.py", "deploy.py", *options.split()], {}) == is_dry


def test_the_environment_can_confirm_a_run_with_json() -> None:
    assert not has_dry_options(["--json"], {"PYINFRA_YES": "1"})
