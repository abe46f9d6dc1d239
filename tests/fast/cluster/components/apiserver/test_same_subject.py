"""The apiserver calls each kind of extension if its certificate has the same subject as its CA."""

from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.apiserver import aggregation, oidc
from tests.support.cluster.apiserver import webhooks as webhooks_helpers
from tests.support.fakes import same_subject, tls_server

webhook_setting = webhooks_helpers.setting
aggregation_setting = aggregation.setting


@pytest.fixture(autouse=True)
def same_subjects(monkeypatch: pytest.MonkeyPatch) -> None:
    def issue(names: list[str], host: str) -> tuple[Any, ...]:
        authority = same_subject.issue(None, same_subject.AUTHORITY)
        server = same_subject.issue(authority, same_subject.build_names(names, host))
        return authority.certificate, server.certificate, server.key

    monkeypatch.setattr(tls_server, "issue_certificates", issue)


def test_webhooks_are_called(webhook_setting: Any) -> None:
    """Conversion webhooks use the same client."""
    webhooks_helpers.test_mutating_webhooks_run_one_after_another_by_name(webhook_setting)


def test_an_extension_apiserver_gets_requests_and_upgrades(aggregation_setting: Any, tmp_path: Path) -> None:
    aggregation.test_upgraded_connections_are_forwarded(aggregation_setting, tmp_path)


def test_the_keys_of_an_oidc_issuer_are_read(tmp_path: Path) -> None:
    oidc.test_flags_name_the_issuer_and_its_claims(tmp_path)
