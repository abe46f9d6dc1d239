"""Issues the client certificates that carry a person's name: that of a control host, and those for `users`.

They are no part of the `pki` directory, which all control hosts share. Each one exists only in its kubeconfig.
"""

from datetime import datetime, timedelta

from cryptography import x509

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.decisions.authn.revocation import is_covered
from k8sfromscratch.components.pki.app import read_authority
from k8sfromscratch.core.lifecycle.keys import KeySet
from k8sfromscratch.core.lifecycle.renewal import LEFT_AT_RENEWAL, is_due
from k8sfromscratch.provisioning.cluster.key_store import parse_people
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed

ADMINISTRATORS = "kubeadm:cluster-admins"
"""Group that `templates/manifests/administrators.yaml.j2` binds to the role cluster-admin."""


def _read_authority(keys: KeySet) -> pki.Authority:
    try:
        return read_authority(keys.files, "ca")
    except pki.PkiError as error:
        raise StepFailed(f"{error}: restore it from a backup", code=Code.KEYS_DAMAGED) from error


def ensure_host_certificate(
    keys: KeySet, user: str, present: x509.Certificate | None, lifetime: timedelta, now: datetime
) -> x509.Certificate:
    """Returns `present` if it is still good, or a new certificate for the key `admin.key`. Raises StepFailed."""
    authority = _read_authority(keys)
    key = pki.parse_key(keys.files["admin.key"].encode(), "admin.key")
    spec = pki.Spec(user, (ADMINISTRATORS,), validity=lifetime, renew_before=lifetime * LEFT_AT_RENEWAL)
    revoked_at = parse_people(keys).revoked.get(user)
    if (
        present is None
        or pki.needs_renewal(present, now, spec, key=key, issuer=authority.certificate)
        or is_due(present, authority.certificate, lifetime, now)
        or (revoked_at and is_covered(revoked_at, present.not_valid_before_utc, "unknown"))
    ):
        return pki.issue(spec, key, authority, now)
    return present


def issue_user_certificate(keys: KeySet, user: str, lifetime: timedelta, now: datetime) -> tuple[bytes, bytes]:
    """Returns a certificate without groups and its new key, in PEM format. Raises StepFailed."""
    key = pki.make_key()
    certificate = pki.issue(pki.Spec(user, validity=lifetime), key, _read_authority(keys), now)
    return pki.certificate_pem(certificate), pki.key_pem(key)
