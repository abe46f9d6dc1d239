"""Clients accept the certificates that Go's programs accept, also with the strict defaults of Python 3.13."""

import ssl
from pathlib import Path

import pytest

from k8sfromscratch.component_base.tls.contexts import client_context
from k8sfromscratch.components.dns.exchange import build_tls_context
from k8sfromscratch.native_runtime.registry_servers import find_servers


def test_no_client_verifies_strictly(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def create_strict_context(**_: object) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", create_strict_context)
    monkeypatch.setattr(ssl.SSLContext, "load_verify_locations", lambda *_: None)
    (tmp_path / "private").mkdir()
    (tmp_path / "private/ca.crt").touch()
    for context in (client_context(), build_tls_context(()), find_servers("private", tmp_path)[0].context):
        assert context.verify_mode == ssl.CERT_REQUIRED and not context.verify_flags & ssl.VERIFY_X509_STRICT
