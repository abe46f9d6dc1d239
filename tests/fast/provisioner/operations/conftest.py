"""These tests use the real code for keys and files, but no key of the real size."""

import pytest

from k8sfromscratch.component_base.tls import pki
from tests.support.fake_machines.fast_keys import RSA_BITS


@pytest.fixture(autouse=True)
def _short_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pki, "RSA_BITS", RSA_BITS)
