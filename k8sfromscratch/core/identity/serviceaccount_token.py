"""Fills Secrets of the type kubernetes.io/service-account-token with a token, for clients that cannot renew their
tokens.

An annotation of the Secret names its ServiceAccount. The token is valid while both exist. If the ServiceAccount does
not exist, or was deleted and created again, the controller deletes the Secret.
"""

from base64 import b64encode

from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.registry import SECRETS
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Delete, Plan, Update

SECRET_TYPE = "kubernetes.io/service-account-token"
ACCOUNT_NAME = "kubernetes.io/service-account.name"
ACCOUNT_UID = "kubernetes.io/service-account.uid"
TOKEN = "token"
LIFETIME_S = 1 << 32
"""The longest lifetime that the API accepts, 136 years. Users revoke such a token by deleting its Secret."""


def account_name_of(secret: Object) -> str:
    return annotations_of(secret).get(ACCOUNT_NAME, "")


def needs_token(secret: Object, account: Object | None) -> bool:
    return account is not None and not _is_stale(secret, account) and not (secret.get("data") or {}).get(TOKEN)


def build_token_request(secret: Object) -> Object:
    bound = {"apiVersion": "v1", "kind": "Secret", "name": objects.name(secret), "uid": objects.uid(secret)}
    spec = {"audiences": [], "expirationSeconds": LIFETIME_S, "boundObjectRef": bound}
    metadata = {"name": account_name_of(secret), "namespace": objects.namespace(secret)}
    return {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "metadata": metadata, "spec": spec}


def plan(secret: Object, account: Object | None, root_ca: str, token: str = "") -> Plan:
    """Fills or deletes the Secret.

    `token` is a new token if `needs_token` is true. `root_ca` contains PEM certificates, or is empty before the first
    bundle exists.
    """
    if account is None or _is_stale(secret, account):
        return Plan((Delete(SECRETS, objects.namespace(secret), objects.name(secret), objects.uid(secret)),))
    filled = {
        "namespace": objects.namespace(secret),
        **({"ca.crt": root_ca} if root_ca else {}),
        **({TOKEN: token} if token else {}),
    }
    data = {**(secret.get("data") or {}), **{key: b64encode(value.encode()).decode() for key, value in filled.items()}}
    annotations = {**annotations_of(secret), ACCOUNT_UID: objects.uid(account)}
    if data == secret.get("data") and annotations == annotations_of(secret):
        return NOTHING
    changed = objects.copy_with(secret, data=data)
    changed["metadata"]["annotations"] = annotations
    return Plan((Update(SECRETS, changed),))


def _is_stale(secret: Object, account: Object) -> bool:
    uid = annotations_of(secret).get(ACCOUNT_UID)
    return bool(uid) and uid != objects.uid(account)
