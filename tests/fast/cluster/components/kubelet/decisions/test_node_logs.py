"""Queries for node logs: upstream's parameters and messages."""

import pytest

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.components.kubelet.decisions.node_logs import build_journal_command, parse_query


@pytest.mark.parametrize(
    ("parameters", "code", "message"),
    [
        ({"query": [" "]}, 400, 'query: Invalid value: [" "]: query cannot be empty'),
        (
            {"query": ["a"], "sinceTime": ["yesterday"]},
            400,
            'sinceTime: Invalid value: "yesterday": invalid time format',
        ),
        (
            {"query": ["a"], "boot": ["x"], "untilTime": ["2026-02-30T00:00:00Z"]},
            400,
            '[untilTime: Invalid value: "2026-02-30T00:00:00Z": invalid time format, boot: Invalid value: "x":'
            ' strconv.Atoi: parsing "x": invalid syntax]',
        ),
        ({"tailLines": ["5"]}, 406, "query: Required value: cannot be empty with options"),
        ({"query": ["a", "/b"]}, 406, 'query: Invalid value: ["/b","a"]: cannot specify a file and service'),
        ({"query": ["/a", "/b"]}, 406, 'query: Invalid value: ["/a","/b"]: cannot specify more than one file'),
        ({"query": ["/a"], "pattern": ["x"]}, 406, 'query: Invalid value: ["/a"]: cannot specify file with options'),
        ({"query": ["a;b"]}, 406, 'query: Invalid value: "a;b": input contains unsupported characters'),
        ({"query": list("abcde")}, 406, "query: Too many: 5: must have at most 4 items"),
        ({"query": ["a"], "boot": ["1"]}, 406, "boot: Invalid value: 1: must be less than 1"),
        (
            {"query": ["a"], "tailLines": ["100001"]},
            406,
            "tailLines: Invalid value: 100001: must be between 0 and 100000, inclusive",
        ),
        (
            {"query": ["a"], "pattern": ["("]},
            406,
            'pattern: Invalid value: "(": error parsing regexp: missing closing ): `(`',
        ),
        (
            {"query": ["a"], "sinceTime": ["2026-01-02T00:00:00Z"], "untilTime": ["2026-01-01T00:00:00Z"]},
            406,
            'untilTime: Invalid value: "2026-01-01T00:00:00+00:00": must be after `sinceTime`',
        ),
    ],
)
def test_invalid_queries_are_rejected(parameters, code, message):
    with pytest.raises(ApiError) as caught:
        parse_query(parameters)
    assert (caught.value.http_code, caught.value.message) == (code, message)


def test_a_request_without_parameters_is_no_query():
    assert parse_query({}) is None


def test_the_command_contains_all_options():
    query = parse_query(
        {
            "query": ["kubelet", "-x"],
            "sinceTime": ["2026-01-02T01:00:00.5+01:00"],
            "tailLines": ["5"],
            "pattern": ["--a b"],
            "boot": ["-1"],
        }
    )
    assert query is not None
    assert build_journal_command(query, query.services)[4:] == [
        "--since=2026-01-02 00:00:00.500000 UTC",
        "--lines=5",
        "--unit=kubelet",
        "--unit=-x",
        "--grep=--a b",
        "--boot=-1",
    ]
