"""Tests which names are valid, and upstream's messages for the others."""

from collections.abc import Callable

import pytest

from k8sfromscratch.api import names

Check = Callable[[str], list[str]]
LONG_LABEL = "a" * 64


@pytest.mark.parametrize(
    ("check", "good", "bad"),
    [
        (
            names.check_dns_label,
            ["a", "web-1", "1a", "a" * 63],
            ["", "Web", "-a", "a-", "a.b", "a_b", "a\n", LONG_LABEL],
        ),
        (names.check_dns_subdomain, ["a", "a.b-c.d", "1"], ["", "a..b", ".a", "a.", "A", "a" * 254]),
        (names.check_dns_1035_label, ["a", "a1", "a-b"], ["1a", "a-", "A", "", LONG_LABEL]),
        (names.check_wildcard_dns_subdomain, ["*.a.b"], ["*", "a.b", "*.", "a.*.b"]),
        (
            names.check_qualified_name,
            ["a", "A_b.c", "example.com/A"],
            ["", "/a", "a/", "a/b/c", "-a", "Ex/a", LONG_LABEL],
        ),
        (names.check_label_value, ["", "a", "A_b.1"], ["-a", "a b", "a/b", LONG_LABEL]),
        (names.check_port_name, ["http", "a-1"], ["", "HTTP", "1", "a--b", "-a", "a-", "a" * 16]),
        (names.check_environment_name, ["A", "a.b-c", "1 2"], ["", "A=B", "é", "a\n"]),
        (names.check_config_key, ["a", "A.b_c-d", ".a"], ["", "a/b", ".", "..", "..a"]),
        (names.check_percent, ["1%", "100%"], ["", "%", "1", "-1%"]),
        (names.check_path_segment, ["a:b", "System"], [".", "..", "a/b", "a%"]),
        (
            names.check_ip_address,
            ["10.0.0.1", "2001:db8::1"],
            ["", "10.0.0", "10.0.0.01", "a", "::ffff:1.2.3.4", "fe80::1%eth0"],
        ),
        (names.check_cidr, ["10.0.0.0/8", "2001:db8::/64"], ["", "10.0.0.0", "10.0.0.0/33"]),
    ],
)
def test_valid_and_invalid_names(check: Check, good: list[str], bad: list[str]) -> None:
    assert {value: check(value) for value in good} == {value: [] for value in good}
    assert [value for value in bad if not check(value)] == []


def test_messages_are_equal_to_upstreams() -> None:
    assert names.check_dns_label("A") == [
        "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end"
        " with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is"
        " '[a-z0-9]([-a-z0-9]*[a-z0-9])?')"
    ]
    assert names.check_dns_label(LONG_LABEL) == ["must be no more than 63 bytes"]
    assert names.check_qualified_name("/a")[0] == "prefix part must be non-empty"
    assert names.check_port_number(0) == ["must be between 1 and 65535, inclusive"]
