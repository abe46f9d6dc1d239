"""Decides whether the client certificate of a node or a user is revoked. Kubernetes has no revocation, so a kubelet
registers its node again after an administrator has deleted it.

The ConfigMap kube-system/revoked-nodes has an entry for each name of a removed node:

    worker-2: 2026-03-01T12:00:00Z              certificates that were issued until then are revoked
    worker-3: 2026-03-01T12:00:00Z 9f86d081…    except the one with this SHA-256 hash

A later machine with the same name gets a later certificate. The exception is for a machine that takes over a name: its
certificate exists before the old machine is locked out.

The ConfigMap kube-system/revoked-users has such entries for the common names of other certificates. The value `all` revokes
each certificate with the name.
"""

from datetime import datetime, timedelta

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.components.apiserver.decisions.authz.node import NODE_USER_PREFIX
from k8sfromscratch.core.view import View

NAMESPACE, NAME = "kube-system", "revoked-nodes"
USERS = "revoked-users"
_OWN_USERS = ("system:", "kubernetes-", "kube-", "front-proxy-client")
"""The right to write the ConfigMap must not suffice to lock these out."""
BACKDATED = timedelta(minutes=5)
"""Our CAs and upstream's signer make a certificate valid from this time before they issue it."""
WRITE_DELAY = timedelta(seconds=10)
"""A node can still send requests between the time in its entry and the arrival of the entry at all apiservers."""


def is_revoked(user: str, not_before: datetime, fingerprint: str, view: View) -> bool:
    """`fingerprint` is the hexadecimal SHA-256 hash of the user's DER certificate."""
    entry = find_entry(user, view)
    return entry is not None and is_covered(entry, not_before, fingerprint)


def is_requester_revoked(request: Object, view: View) -> bool:
    """Returns whether a node has sent a CertificateSigningRequest before its revocation.

    The requested certificate would be later than the revocation, and thus valid.
    """
    spec = spec_of(request)
    entry = find_entry(spec.get("username", ""), view)
    if entry is None:
        return False
    credentials = (spec.get("extra") or {}).get("authentication.kubernetes.io/credential-id") or [""]
    sent = parse_time(request["metadata"]["creationTimestamp"])
    return is_covered(entry, sent - WRITE_DELAY - BACKDATED, credentials[0].removeprefix("X509SHA256=") or "unknown")


def build_user_key(user: str) -> str:
    """The key of a ConfigMap cannot contain `@`."""
    return user.replace("_", "__").replace("@", "_at_")


def read_entries(view: View, name: str = NAME) -> dict[str, str]:
    return (view.get(CONFIG_MAPS, name, NAMESPACE) or {}).get("data") or {}


def find_entry(user: str, view: View) -> str | None:
    """Returns the entry of a node or of a person, or None. Other components cannot be revoked."""
    if user.startswith(NODE_USER_PREFIX):
        return read_entries(view).get(user.removeprefix(NODE_USER_PREFIX))
    return None if user.startswith(_OWN_USERS) else read_entries(view, USERS).get(build_user_key(user))


def is_covered(entry: str, not_before: datetime, fingerprint: str) -> bool:
    """Returns whether an entry revokes a certificate of its node. One that cannot be parsed revokes all of them."""
    revoked_at, _, exception = entry.strip().partition(" ")
    try:
        return fingerprint != exception and not_before + BACKDATED <= parse_time(revoked_at)
    except (ValueError, TypeError):
        return True
