"""Maps the values of --tls-min-version and --tls-cipher-suites to OpenSSL's names.

Without these flags a server accepts TLS 1.2 and later, and only cipher suites with forward secrecy and authenticated
encryption (no CBC). This module does not import ssl, because flags are also parsed under gevent.
"""

from collections.abc import Sequence
from typing import Literal

from k8sfromscratch.common.records import record

Version = Literal["VersionTLS12", "VersionTLS13"]

_TLS13 = ("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256")
"""Always enabled for TLS 1.3. Upstream does the same."""

_SECURE = {
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256": "ECDHE-ECDSA-AES128-GCM-SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384": "ECDHE-ECDSA-AES256-GCM-SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305": "ECDHE-ECDSA-CHACHA20-POLY1305",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-ECDSA-CHACHA20-POLY1305",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256": "ECDHE-RSA-AES128-GCM-SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384": "ECDHE-RSA-AES256-GCM-SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305": "ECDHE-RSA-CHACHA20-POLY1305",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-RSA-CHACHA20-POLY1305",
}
DEFAULT_SUITES = tuple(name for name in _SECURE if not name.endswith("POLY1305"))
"""Upstream's names of the suites that a server accepts without the flag."""
_WEAK = {
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA": "ECDHE-ECDSA-AES128-SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256": "ECDHE-ECDSA-AES128-SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA": "ECDHE-ECDSA-AES256-SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA": "ECDHE-RSA-AES128-SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256": "ECDHE-RSA-AES128-SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA": "ECDHE-RSA-AES256-SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA": "AES128-SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256": "AES128-SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256": "AES128-GCM-SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA": "AES256-SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384": "AES256-GCM-SHA384",
}
"""For old clients. Enabled only if a flag names them."""


@record
class TlsProtocol:
    """Minimum TLS version and TLS 1.2 cipher suites (OpenSSL's names) that a server accepts."""

    minimum: Version = "VersionTLS12"
    ciphers: tuple[str, ...] = tuple(dict.fromkeys(_SECURE.values()))


def protocol_of(minimum: Version, suites: Sequence[str]) -> TlsProtocol:
    """Converts the values of the flags. An empty `suites` selects the defaults. Raises ValueError for an unsupported
    suite.
    """
    known = _SECURE | _WEAK
    for suite in suites:
        if suite not in known and suite not in _TLS13:
            raise ValueError(
                f"cipher suite {suite} is not supported. Supported suites: {', '.join(sorted((*known, *_TLS13)))}"
            )
    if not suites:
        return TlsProtocol(minimum)
    ciphers = tuple(dict.fromkeys(known[suite] for suite in suites if suite in known))
    return TlsProtocol(minimum, ciphers) if ciphers else TlsProtocol("VersionTLS13")
