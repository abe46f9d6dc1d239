"""TLS contexts of clients that accept the same certificates as Go's programs, with each version of Python.

The machine tool contains this module, so it imports only the standard library.
"""

import ssl


def create_default_context(*, cafile: str | None = None, cadata: str | None = None) -> ssl.SSLContext:
    """Creates a context that trusts the given CAs, or else those of the system. Raises OSError.

    Python 3.13's own function rejects a CA without keyUsage, which `openssl req -x509` creates. That of earlier versions
    trusts an intermediate CA only together with its root.
    """
    context = ssl.create_default_context(cafile=cafile, cadata=cadata)
    context.verify_flags = context.verify_flags & ~ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
    return context
