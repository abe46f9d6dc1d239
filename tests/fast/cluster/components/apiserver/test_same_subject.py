"""The apiserver calls each kind of extension if its certificate has the same subject as its CA."""

from pathlib import Path
from typing import Any

import pytest

from tests.fast.cluster.components.apiserver import test_aggregation
from tests.fast.cluster.components.apiserver.admission import test_webhooks
from tests.fast.cluster.components.apiserver.identity import test_oidc
from tests.support.fakes import same_subject, tls_server

webhook_setting = test_webhooks.setting
aggregation_setting = test_aggregation.setting


@pytest.fixture(autouse=True)
def same_subjects(monkeypatch: pytest.MonkeyPatch) -> None:
    def issue(names: list[str], host: str) -> tuple[Any, ...]:
        authority = same_subject.issue(None, same_subject.AUTHORITY)
        server = same_subject.issue(authority, same_subject.build_names(names, host))
        return authority.certificate, server.certificate, server.key

    monkeypatch.setattr(tls_server, "issue_certificates", issue)


def test_webhooks_are_called(webhook_setting: Any) -> None:
    """Conversion webhooks use the same client."""
    test_webhooks.test_mutating_webhooks_run_one_after_another_by_name(webhook_setting)


def test_an_extension_apiserver_gets_requests_and_upgrades(aggregation_setting: Any, tmp_path: Path) -> None:
    test_aggregation.test_upgraded_connections_are_forwarded(aggregation_setting, tmp_path)


def test_the_keys_of_an_oidc_issuer_are_read(tmp_path: Path) -> None:
    test_oidc.test_flags_name_the_issuer_and_its_claims(tmp_path)
