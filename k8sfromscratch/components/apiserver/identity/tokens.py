"""Signs and verifies service account tokens.

A token is a JWT that is valid for certain audiences, for minutes or hours, and while certain objects exist. Its private
claim contains the names and UIDs of these objects:

    "kubernetes.io": {
        "namespace": "a",
        "serviceaccount": {"name": "bot", "uid": …},
        "pod": {"name": "web", "uid": …},
        "node": {"name": "node-1", "uid": …}
    }

The verifier checks the signature once and caches the result. It checks every RECHECK_S whether the objects still exist.

Tokens in Secrets have the same form, with a long lifetime, and are bound to their Secret. Legacy tokens, which have no
expiry and no bound object, are not supported.

Source: pkg/serviceaccount, KEP-1205 (bound tokens), KEP-4193 (node binding).
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NODES, PODS, SECRETS, SERVICE_ACCOUNTS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import mutable_record, record
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.apiserver.decisions.authn.credentials import REVOKED, CredentialCheck, Standing
from k8sfromscratch.components.apiserver.identity.token_keys import SigningKey, VerificationKey
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.identity.service_account_users import build_account_groups
from k8sfromscratch.core.view import View

RECHECK_S = 10.0
TOKENS_BYTES_MAX = 12 * 1024**2
"""The size of the cache. A large cluster has about one token for each pod. A token has about 1 KiB."""

_LEEWAY_S = 60.0
"""The tolerated difference between the clocks of the masters. The value is the default of go-jose."""

_CLAIM = "kubernetes.io"
_WITHOUT_CLAIM_CHECKS: Any = {
    "verify_signature": True, "verify_aud": False, "verify_exp": False, "verify_iat": False, "verify_iss": False, "verify_nbf": False, "verify_sub": False,
    "verify_jti": False,
}  # fmt: skip
"""PyJWT checks only the signature, because its other checks use the system's clock. `TokenVerifier` makes them."""


class InvalidToken(Exception):
    """An authenticator recognizes a token, but the token is not valid.

    The log and the status of a TokenReview contain the message. The response to a request with the token does not.
    """


@record
class Bound:
    """An object to which a token is bound. The token is valid only while the object exists with this UID."""

    resource: Resource
    namespace: str
    name: str
    uid: str


@mutable_record
class _VerifiedToken:
    user: UserInfo
    audiences: tuple[str, ...]
    bound: tuple[Bound, ...]
    not_before: float
    expires: float
    checked_until: float

    def is_expired(self, now: datetime) -> bool:
        return now.timestamp() > self.expires + _LEEWAY_S

    def check_bound_objects(self, view: View, now: datetime) -> None:
        """Raises InvalidToken if an object of the token no longer exists. A success counts for RECHECK_S."""
        if now.timestamp() >= self.checked_until:
            for bound in self.bound:
                _check_bound_object(bound, view, now)
            self.checked_until = now.timestamp() + RECHECK_S


class TokenVerifier:
    def __init__(self, issuers: Sequence[str], keys: Sequence[VerificationKey], api_audiences: Sequence[str]) -> None:
        self.issuers = tuple(issuers)
        self.api_audiences = tuple(api_audiences)
        self._keys = {key.kid: key for key in keys}
        self._known = BoundedCache[str, _VerifiedToken](TOKENS_BYTES_MAX)

    @property
    def keys(self) -> tuple[VerificationKey, ...]:
        return tuple(self._keys.values())

    def authenticate(
        self, token: str, view: View, now: datetime, audiences: Sequence[str] = ()
    ) -> tuple[UserInfo, tuple[str, ...]] | None:
        """Returns the user and the members of `audiences` for which the token is valid.

        If `audiences` is empty, the token must be for the API. Returns None if another issuer signed the token. Raises
        InvalidToken.
        """
        known = self._known.get(token)
        if known is None:
            known = self._verify(token)
            if known is None:
                return None
            self._known.put(token, known)
        if known.is_expired(now):
            self._known.pop(token, None)
            raise InvalidToken("service account token has expired")
        if now.timestamp() < known.not_before - _LEEWAY_S:
            raise InvalidToken("service account token is not valid yet")
        known.check_bound_objects(view, now)
        wanted = audiences or self.api_audiences
        common = tuple(audience for audience in known.audiences if audience in wanted)
        if not common:
            raise InvalidToken(
                f"token audiences {list(known.audiences)} is invalid for the target audiences {list(wanted)}"
            )
        return known.user, common

    def create_check(self, token: str, view: View, clock: Clock) -> CredentialCheck | None:
        """Returns the check of a token that was valid earlier, or None if another issuer signed it.

        The check does not verify the signature again, because the keys change only with a restart.
        """
        known = self._known.get(token) or self._verify(token)
        if known is None:
            return None

        def check() -> Standing:
            now = clock.now()
            try:
                known.check_bound_objects(view, now)
            except InvalidToken:
                return REVOKED
            return Standing("expired" if known.is_expired(now) else "valid", known.user)

        return check

    def _verify(self, token: str) -> _VerifiedToken | None:
        """Verifies the signature. Returns None if the token is not a JWT of these issuers. Raises InvalidToken."""
        import jwt

        try:
            header = jwt.get_unverified_header(token)
            claims = jwt.decode(token, options={"verify_signature": False})
        except jwt.PyJWTError:
            return None
        if claims.get("iss") not in self.issuers:
            return None
        kid = header.get("kid")
        candidates = [self._keys[kid]] if kid in self._keys else list(self._keys.values()) if kid is None else []
        for key in candidates:
            try:
                claims = jwt.decode(token, key.key, algorithms=[key.algorithm], options=_WITHOUT_CLAIM_CHECKS)
            except jwt.PyJWTError:
                continue
            return _parse_claims(claims)
        raise InvalidToken("the token's signature matches no key of --service-account-key-file")


def _parse_claims(claims: Mapping[str, Any]) -> _VerifiedToken:
    """Parses the claims. Raises InvalidToken if a claim is missing or has the wrong type."""
    try:
        private = claims[_CLAIM]
        namespace, account = str(private["namespace"]), private["serviceaccount"]
        name, uid = str(account["name"]), str(account["uid"])
        audience = claims["aud"]
        audiences = (audience,) if isinstance(audience, str) else tuple(str(item) for item in audience)
        expires, not_before = float(claims["exp"]), float(claims.get("nbf", 0))
        bound = [Bound(SERVICE_ACCOUNTS, namespace, name, uid)]
        extra: dict[str, tuple[str, ...]] = {}
        if claims.get("jti"):
            extra["authentication.kubernetes.io/credential-id"] = (f"JTI={claims['jti']}",)
        pod, secret, node = private.get("pod"), private.get("secret"), private.get("node")
        if secret:
            bound.append(Bound(SECRETS, namespace, secret["name"], secret["uid"]))
        if pod:
            bound.append(Bound(PODS, namespace, pod["name"], pod["uid"]))
            extra["authentication.kubernetes.io/pod-name"] = (pod["name"],)
            extra["authentication.kubernetes.io/pod-uid"] = (pod["uid"],)
        if node:
            extra["authentication.kubernetes.io/node-name"] = (node["name"],)
            if node.get("uid"):
                extra["authentication.kubernetes.io/node-uid"] = (node["uid"],)
            if not pod:
                bound.append(Bound(NODES, "", node["name"], node["uid"]))
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        raise InvalidToken(f"a claim is missing or malformed: {error}") from error
    user_name = account_user(namespace, name)
    if claims.get("sub") != user_name:
        raise InvalidToken("the claim sub is not the service account of the claim kubernetes.io")
    return _VerifiedToken(
        UserInfo(user_name, (*build_account_groups(namespace), "system:authenticated"), uid, extra),
        audiences,
        tuple(bound),
        not_before,
        expires,
        0.0,
    )


def _check_bound_object(bound: Bound, view: View, now: datetime) -> None:
    kind = bound.resource.kind
    obj = view.get(bound.resource, bound.name, bound.namespace or None)
    if obj is None:
        raise InvalidToken(f"{kind} {bound.name} of the token does not exist")
    metadata = obj["metadata"]
    deleted = metadata.get("deletionTimestamp")
    if deleted and parse_time(deleted) < now - timedelta(seconds=_LEEWAY_S):
        raise InvalidToken(f"{kind} {bound.name} of the token has been deleted")
    if metadata.get("uid") != bound.uid:
        raise InvalidToken(f"{kind} {bound.name} of the token was deleted and created again: it has another uid")


def account_user(namespace: str, name: str) -> str:
    return f"system:serviceaccount:{namespace}:{name}"


@record
class TokenIssuer:
    """Signs tokens. `issuer` is the first value of --service-account-issuer."""

    issuer: str
    key: SigningKey

    def sign(
        self,
        account: Object,
        audiences: Sequence[str],
        now: datetime,
        lifetime_s: int,
        jti: str,
        *,
        bound: Mapping[str, Object],
        warn_after_s: int = 0,
    ) -> str:
        """Returns a signed token for a ServiceAccount.

        `bound` contains the bound objects by the names of their claims: `pod`, `secret`, `node`.
        """
        import jwt

        metadata = account["metadata"]
        moment = int(now.astimezone(UTC).timestamp())
        private: Object = {"namespace": metadata["namespace"], "serviceaccount": _reference(account)}
        private.update({claim: _reference(obj) for claim, obj in bound.items()})
        if warn_after_s:
            private["warnafter"] = moment + warn_after_s
        claims: Object = {
            "iss": self.issuer,
            "sub": account_user(metadata["namespace"], metadata["name"]),
            "aud": list(audiences),
            "iat": moment,
            "nbf": moment,
            "exp": moment + lifetime_s,
            "jti": jti,
            _CLAIM: private,
        }
        return jwt.encode(
            claims, self.key.key, algorithm=self.key.public.algorithm, headers={"kid": self.key.public.kid}
        )


def openid_configuration(issuer: str, jwks_uri: str, keys: Sequence[VerificationKey]) -> Object:
    """Returns the document /.well-known/openid-configuration (OpenID Connect Discovery 1.0 §3).

    Other services read it to verify the cluster's tokens.
    """
    return {
        "issuer": issuer,
        "jwks_uri": jwks_uri,
        "response_types_supported": ["id_token"],
        "subject_types_supported": ["public"],
        "id_token_signing_alg_values_supported": sorted({key.algorithm for key in keys}),
    }


def _reference(obj: Object) -> dict[str, str]:
    return {"name": obj["metadata"]["name"], "uid": obj["metadata"]["uid"]}
