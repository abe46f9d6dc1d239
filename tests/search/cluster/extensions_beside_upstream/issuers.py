"""Plays OpenID Connect issuers. Each answer is a proper one with a single change."""

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from jwt.algorithms import RSAAlgorithm

from tests.search.cluster.extensions_beside_upstream.answers import ABSENT
from tests.search.cluster.extensions_beside_upstream.extensions import FAILS, WORKS, Target
from tests.search.cluster.extensions_beside_upstream.servers import JSON, Api, Reply

_KEY = rsa.generate_private_key(65537, 2048)
_REVIEWS = "/apis/authentication.k8s.io/v1/selfsubjectreviews"


@dataclass(frozen=True)
class Issuer:
    """The fields that differ from the proper ones."""

    key: Mapping[str, Any] = field(default_factory=dict)
    other_keys: Sequence[Any] = ()
    document: Mapping[str, Any] = field(default_factory=dict)
    claims: Mapping[str, Any] = field(default_factory=dict)
    token_header: Mapping[str, Any] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=lambda: JSON)

    def respond(self, path: str, body: Any) -> Reply:
        """The path begins with the port."""
        url = f"https://localhost:{path.split('/')[1]}/{path.split('/')[1]}"
        if path.endswith("/keys"):
            key = {**RSAAlgorithm.to_jwk(_KEY.public_key(), as_dict=True), "kid": "1", "use": "sig", "alg": "RS256"}
            answer = {"keys": [*self.other_keys, _merge(key, self.key)]}
        else:
            answer = _merge({"issuer": url, "jwks_uri": f"{url}/keys"}, self.document)
        return Reply(json.dumps(answer).encode(), headers=self.headers)

    def log_in(self, api: Api, target: Target) -> str:
        claims = {"iss": build_url(target), "sub": "ada", "aud": "cluster", "exp": int(time.time()) + 3600}
        payload = json.dumps(_merge(claims, self.claims)).encode()
        token = jwt.PyJWS().encode(payload, _KEY, "RS256", _merge({"kid": "1"}, self.token_header))
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
        status, answer = api.send("POST", _REVIEWS, review, token)
        return f"{WORKS}: {sorted(answer['status']['userInfo']['groups'])}" if status == 201 else FAILS


def _merge(proper: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in {**proper, **changes}.items() if value is not ABSENT}


def _vary(part: str, key: str, *values: Any) -> dict[str, Issuer]:
    shown = (("absent" if value is ABSENT else json.dumps(value), value) for value in values)
    return {f"{part}.{key} = {text}": Issuer(**{part: {key: value}}) for text, value in shown}  # type: ignore[arg-type]


_YEAR_2100 = 4102444800
ANSWERS: Mapping[str, Issuer] = {
    "proper": Issuer(),
    "type text/plain": Issuer(headers={"Content-Type": "text/plain"}),
    "type of key sets": Issuer(headers={"Content-Type": "application/jwk-set+json"}),
    "a key of an unknown type": Issuer(other_keys=[{"kty": "other", "kid": "2"}]),
    **_vary("key", "use", ABSENT, "", None),
    **_vary("key", "alg", ABSENT, "", "PS256"),
    **_vary("key", "kid", ABSENT, "2"),
    **_vary("key", "key_ops", ABSENT),
    **_vary("key", "x5c", []),
    **_vary("document", "issuer", ABSENT, "https://localhost"),
    **_vary("document", "jwks_uri", ABSENT),
    **_vary("document", "id_token_signing_alg_values_supported", ["RS256"], ["ES256"], None),
    **_vary("token_header", "kid", ABSENT, ""),
    **_vary("token_header", "typ", None, "at+jwt"),
    **_vary("claims", "aud", ["cluster"], ["other", "cluster"], "other", [], ABSENT, 1, {"cluster": 1}),
    **_vary("claims", "exp", ABSENT, None, 1, _YEAR_2100, _YEAR_2100 + 0.5, str(_YEAR_2100)),
    **_vary("claims", "nbf", None, 1, "1", _YEAR_2100),
    **_vary("claims", "iat", None, _YEAR_2100),
    **_vary("claims", "sub", ABSENT, 1),
    **_vary("claims", "groups", "a", ["a", "b"], [], None, 1, [1]),
}


def build_url(target: Target) -> str:
    return f"https://localhost:{target.port}/{target.port}"


def build_configuration(targets: Sequence[Target]) -> str:
    mappings = {"username": {"claim": "sub", "prefix": "oidc:"}, "groups": {"claim": "groups", "prefix": "oidc:"}}
    issuers = [
        {"url": build_url(each), "audiences": ["cluster"], "certificateAuthority": each.bundle.decode()}
        for each in targets
    ]
    authenticators = [{"issuer": issuer, "claimMappings": mappings} for issuer in issuers]
    kind = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration"}
    return json.dumps({**kind, "jwt": authenticators})
