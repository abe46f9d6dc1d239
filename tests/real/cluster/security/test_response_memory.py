"""Runs a few cases of `tests.support.response_memory`. `make soak` generates hundreds."""

from pathlib import Path

import pytest

from tests.support.response_memory.cases import generate_case, parse_case
from tests.support.response_memory.trial import run_cases


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The apiservers of all tests share their keys."""
    return tmp_path_factory.mktemp("response-memory")


def list_failures(folder: Path, *names: str) -> list[str]:
    return [outcome.describe() for outcome in run_cases(map(parse_case, names), folder) if outcome.faults]


def test_large_lists_cost_little_memory_and_do_not_delay_an_administrator(folder: Path) -> None:
    names = (
        "list.json.strings.http1.fast.one",
        "list.protobuf.strings.http2.fast.one",
        "list-continued.table-object.strings.http2-window.fast.one.selector",
        "list.json.strings.http1.trickle.users",
        "deletecollection.json.strings.http2-window.never.many.dry",
    )
    assert list_failures(folder, *names) == []


def test_indentation_does_not_multiply_the_memory_of_an_object(folder: Path) -> None:
    assert list_failures(folder, "get.json.deep.http1.fast.one.pretty") == []


def test_unread_watches_do_not_keep_old_objects(folder: Path) -> None:
    assert list_failures(folder, "watch.json.strings.http1.head.many.replaced") == []


def test_the_name_of_a_generated_case_repeats_it() -> None:
    for case in map(generate_case, range(200)):
        assert parse_case(case.name) == case
