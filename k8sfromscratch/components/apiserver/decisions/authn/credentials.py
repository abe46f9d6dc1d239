"""Decides what happens to an open request when its credential expires or is revoked, or its user loses the right.

                                  watch                 exec, attach, port-forward, logs, proxy, upload
    credential has expired        ends                  continues
    credential is revoked         ends                  is closed after GRACE_S
    user has lost the right       ends                  is closed after GRACE_S
    node or user is revoked       is closed at once     is closed at once

A watch ends normally, like at its timeout, and the client continues it with a new credential. If it is still open after
GRACE_S, because the client does not read, it is closed too. A client cannot continue a shell, and many tokens last only
minutes. Other streams therefore outlive the expiry, but not a later revocation.

Upstream checks a request only when it begins.
"""

from collections.abc import Callable
from dataclasses import field
from typing import Literal

from k8sfromscratch.common.records import record
from k8sfromscratch.core.identity.access import UserInfo

GRACE_S = 4.0
"""The time in which a client can read the end of its watch, and a tool can create a deleted binding again.

It is a little shorter than the time between two checks, so that the second check closes the request.
"""

Validity = Literal["valid", "expired", "revoked", "node revoked"]
Action = Literal["keep", "end", "close"]


@record
class Credential:
    """The part of a request that has identified its user. Requests with equal credentials share one check."""

    certificate: bytes | None = field(default=None, repr=False)
    user: UserInfo | None = None
    """The user of the certificate. For a front proxy, this is the user in its headers."""
    token: str | None = field(default=None, repr=False)
    anonymous_path: str = ""
    """The path of a request that has neither a certificate nor a token."""

    def __hash__(self) -> int:
        return hash((self.certificate, self.user and self.user.name, self.token, self.anonymous_path))


@record
class Standing:
    """The present state of a credential that was valid earlier. A revoked one has no user."""

    validity: Validity
    user: UserInfo | None = None


REVOKED = Standing("revoked")

CredentialCheck = Callable[[], Standing]
"""Checks one credential again. It sends no request, logs nothing, and changes no metric."""


def choose_action(validity: Validity, *, has_right: bool, is_watch: bool, ending_for_s: float) -> Action:
    """Returns the action of the table above. `ending_for_s` is the time since the action became "end", or 0."""
    if validity == "node revoked":
        return "close"
    is_accepted = validity == "valid" or (validity == "expired" and not is_watch)
    if is_accepted and has_right:
        return "keep"
    return "close" if ending_for_s >= GRACE_S else "end"
