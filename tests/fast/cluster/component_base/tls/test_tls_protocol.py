"""The flags for TLS versions and cipher suites."""

import pytest

from k8sfromscratch.component_base.tls.protocol import protocol_of


def test_an_unknown_suite_is_rejected() -> None:
    with pytest.raises(ValueError, match="TLS_RSA_WITH_RC4_128_SHA is not supported"):
        protocol_of("VersionTLS12", ["TLS_RSA_WITH_RC4_128_SHA"])
