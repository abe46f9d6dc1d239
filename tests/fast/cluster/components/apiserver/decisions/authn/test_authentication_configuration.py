"""AuthenticationConfiguration: what is accepted, and which user a token's claims identify."""

from typing import Any

import pytest

from k8sfromscratch.components.apiserver.decisions.authn.claims import Rejected, user_of
from k8sfromscratch.components.apiserver.decisions.authn.configuration import (
    AuthenticationConfiguration,
    JwtAuthenticator,
)
from k8sfromscratch.core.configuration import ConfigurationError

ISSUER = {"url": "https://login.example.com", "audiences": ["kubernetes"]}
SUBJECT = {"username": {"claim": "sub", "prefix": ""}}
CLAIMS = {"sub": "ann", "roles": ["dev", ""], "team": "a,b", "email": "ann@example.com", "n": 7}


def authenticator(**fields: Any) -> dict[str, Any]:
    return {"issuer": ISSUER, "claimMappings": SUBJECT, **fields}


def parsed(*jwt: dict[str, Any], **more: Any) -> AuthenticationConfiguration:
    return AuthenticationConfiguration.parse(
        {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": list(jwt), **more}
    )


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"issuer": {**ISSUER, "url": "http://login.example.com"}}, "jwt[0].issuer: url: URL scheme must be https"),
        ({"issuer": {**ISSUER, "url": "https://a:b@login.example.com"}}, "must not contain a username"),
        ({"issuer": {**ISSUER, "discoveryURL": f"{ISSUER['url']}/"}}, "discoveryURL must be different from URL"),
        ({"issuer": {**ISSUER, "audiences": []}}, "jwt[0].issuer.audiences"),
        ({"issuer": {**ISSUER, "audiences": ["a", "b"]}}, "audienceMatchPolicy must be MatchAny"),
        ({"issuer": {**ISSUER, "egressSelectorType": "cluster"}}, "jwt[0].issuer.egressSelectorType"),
        ({"claimMappings": {}}, "jwt[0].claimMappings.username"),
        ({"claimMappings": {"username": {"claim": "sub"}}}, "prefix is required when claim is set"),
        ({"claimMappings": {"username": {"claim": "a", "prefix": "", "expression": "'a'"}}}, "can't both be set"),
        ({"claimMappings": {"username": {"expression": "claims."}}}, "compilation failed"),
        ({"claimMappings": {"username": {"expression": "claims.email"}}}, "claims.email_verified must be used"),
        ({"claimMappings": {**SUBJECT, "extra": [{"key": "foo", "valueExpression": "'a'"}]}}, "domain-prefixed"),
        (
            {"claimMappings": {**SUBJECT, "extra": [{"key": "a.k8s.io/x", "valueExpression": "'a'"}]}},
            "reserved for Kubernetes",
        ),
        ({"claimValidationRules": [{"claim": "a", "expression": "true"}]}, "exactly one of claim and expression"),
        ({"claimValidationRules": [{"expression": "'a'"}]}, "must evaluate to bool"),
        ({"claimValidationRules": [{"claim": "a"}, {"claim": "a"}]}, "only once"),
        ({"userValidationRules": [{"expression": "user.name == ''"}]}, "undefined field 'name'"),
        ({"unknown": 1}, "jwt[0].unknown"),
    ],
)
def test_invalid_configurations_name_the_field(fields: dict[str, Any], message: str) -> None:
    with pytest.raises(ConfigurationError) as refused:
        parsed(authenticator(**fields))
    assert message in str(refused.value)


def test_each_issuer_is_configured_once() -> None:
    with pytest.raises(ConfigurationError, match="only once"):
        parsed(authenticator(), authenticator())
    with pytest.raises(ConfigurationError, match="enabled should be set to true"):
        parsed(anonymous={"enabled": False, "conditions": [{"path": "/livez"}]})


def test_claims_become_a_user() -> None:
    mappings = {
        "username": {"claim": "sub", "prefix": "oidc:"},
        "groups": {"claim": "roles", "prefix": "oidc:"},
        "uid": {"claim": "email"},
    }
    user = user_of(CLAIMS, JwtAuthenticator.parse(authenticator(claimMappings=mappings)))
    assert (user.name, user.groups, user.uid) == ("oidc:ann", ("oidc:dev",), "ann@example.com")


def test_expressions_map_claims() -> None:
    mappings = {
        "username": {"expression": "claims.email_verified ? claims.email : claims.sub + '@unverified'"},
        "groups": {"expression": "claims.team.split(',')"},
        "uid": {"expression": "string(claims.n)"},
        "extra": [
            {"key": "example.org/team", "valueExpression": "claims.team"},
            {"key": "example.org/none", "valueExpression": "claims.?none.orValue('')"},
        ],
    }
    user = user_of({**CLAIMS, "email_verified": False}, JwtAuthenticator.parse(authenticator(claimMappings=mappings)))
    assert (user.name, user.groups, user.uid) == ("ann@unverified", ("a", "b"), "7")
    assert user.extra == {"example.org/team": ("a,b",)}


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"claimValidationRules": [{"claim": "hd", "requiredValue": "x"}]}, "required claim hd not present"),
        ({"claimValidationRules": [{"claim": "sub", "requiredValue": "x"}]}, "value does not match"),
        ({"claimValidationRules": [{"expression": "claims.n < 7", "message": "too many"}]}, "too many"),
        ({"userValidationRules": [{"expression": "user.username != 'ann'", "message": "not ann"}]}, "not ann"),
        ({"userValidationRules": [{"expression": "user.groups.exists(g, g == 'x')", "message": "no x"}]}, "no x"),
        ({"claimMappings": {"username": {"claim": "n", "prefix": ""}}}, "not a string"),
        ({"claimMappings": {"username": {"expression": "claims.none"}}}, "error evaluating"),
        ({"claimMappings": {**SUBJECT, "groups": {"claim": "n", "prefix": ""}}}, "neither a string nor a list"),
    ],
)
def test_claims_that_identify_no_user(fields: dict[str, Any], message: str) -> None:
    with pytest.raises(Rejected, match=message):
        user_of(CLAIMS, JwtAuthenticator.parse(authenticator(**fields)))


def test_an_address_that_is_not_verified_is_no_name() -> None:
    by_email = JwtAuthenticator.parse(authenticator(claimMappings={"username": {"claim": "email", "prefix": ""}}))
    assert user_of(CLAIMS, by_email).name == "ann@example.com"
    with pytest.raises(Rejected, match="email not verified"):
        user_of({**CLAIMS, "email_verified": False}, by_email)
