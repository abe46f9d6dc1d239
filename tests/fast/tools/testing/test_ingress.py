"""`call_ingress` finds the Ingress of a host name as the controller does."""

import pytest

from k8sfromscratch.tools.testing.ingress import select_ingresses

EXACT = {"spec": {"rules": [{"host": "shop.example"}]}}
WILDCARD = {"spec": {"rules": [{"host": "*.example"}]}}
ANY = {"spec": {"rules": [{}]}}
DEFAULT = {"spec": {"defaultBackend": {"service": {}}}}


@pytest.mark.parametrize(
    ("host", "expected"), [("shop.example", [EXACT]), ("a.example", [WILDCARD]), ("a.b.example", [ANY, DEFAULT])]
)
def test_the_most_specific_host_wins(host: str, expected: list[dict]) -> None:
    assert select_ingresses([ANY, WILDCARD, DEFAULT, EXACT], host) == expected


def test_another_host_has_no_ingress() -> None:
    assert select_ingresses([EXACT], "a.example") == []
