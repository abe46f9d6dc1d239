"""The bootstrap signer and the token cleaner, which `kubeadm join` needs.

A new node knows only a token. It reads the ConfigMap `cluster-info` without credentials, and trusts the kubeconfig in
it if the ConfigMap also contains a signature with this token:

    kubeconfig: …                              the address and the CA of the cluster
    jws-kubeconfig-07401b: HEADER..SIGNATURE   a JWS without its content (RFC 7515, appendix F)

Source: pkg/controller/bootstrap.
"""

import base64
import hmac
from collections.abc import Iterable
from datetime import datetime

import orjson

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CONFIG_MAPS, SECRETS
from k8sfromscratch.core import objects
from k8sfromscratch.core.bootstrap_tokens import NAMESPACE, PREFIX, find_remaining_s, read_fields
from k8sfromscratch.core.plan import NOTHING, Delete, Plan, Update, earliest

_SIGNATURE = "jws-kubeconfig-"


def plan_signatures(cluster_info: Object | None, secrets: Iterable[Object], now: datetime) -> Plan:
    """Writes a signature for each valid token that may sign, and removes all other signatures."""
    present = (cluster_info or {}).get("data") or {}
    if cluster_info is None or "kubeconfig" not in present:
        return NOTHING
    data = {key: value for key, value in present.items() if not key.startswith(_SIGNATURE)}
    next_expiry_s = None
    for secret in secrets:
        fields = read_fields(secret)
        identity, remaining_s = fields.get("token-id", ""), find_remaining_s(fields, now)
        may_sign = fields.get("usage-bootstrap-signing") == "true" and remaining_s != 0
        if may_sign and fields.get("token-secret") and objects.name(secret) == PREFIX + identity:
            data[_SIGNATURE + identity] = sign(present["kubeconfig"], identity, fields["token-secret"])
            next_expiry_s = earliest(next_expiry_s, remaining_s)
    steps = () if data == present else (Update(CONFIG_MAPS, {**cluster_info, "data": data}),)
    return Plan(steps, requeue_after_s=next_expiry_s, is_routine=True)


def sign(content: str, identity: str, key: str) -> str:
    """Returns the detached signature. kubeadm computes it too and compares the texts, so the header has a fixed form."""
    header = _encode(orjson.dumps({"alg": "HS256", "kid": identity}))
    return f"{header}..{_encode(hmac.digest(key.encode(), f'{header}.{_encode(content.encode())}'.encode(), 'sha256'))}"


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def plan_cleaning(secret: Object | None, now: datetime) -> Plan:
    """Deletes the Secret of a token when it expires."""
    if secret is None:
        return NOTHING
    remaining_s = find_remaining_s(read_fields(secret), now)
    if remaining_s != 0:
        return Plan(requeue_after_s=remaining_s, is_routine=True)
    version = secret["metadata"]["resourceVersion"]
    return Plan((Delete(SECRETS, NAMESPACE, objects.name(secret), objects.uid(secret), version),))
