"""Maps the claims of a verified JSON Web Token to a user, by the rules of an AuthenticationConfiguration.

    claims ─claimValidationRules─► claimMappings ─► UserInfo ─userValidationRules─► UserInfo

Source: staging/src/k8s.io/apiserver/plugin/pkg/authenticator/token/oidc/oidc.go.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.components.apiserver.decisions.authn.configuration import (
    ClaimOrExpression,
    JwtAuthenticator,
    PrefixedClaimOrExpression,
    claims_program,
    user_program,
)
from k8sfromscratch.core.cel import BOOL, CelEvaluationError
from k8sfromscratch.core.identity.access import UserInfo

_COST_MAX = 10_000_000
"""The cost limit of one CEL expression. Upstream has the same limit."""

Claims = Mapping[str, Any]


class Rejected(Exception):
    """The signature of the token is valid, but its claims identify no user. The apiserver logs the message."""


def user_of(claims: Claims, authenticator: JwtAuthenticator) -> UserInfo:
    """Returns the user that the claims identify, without the group system:authenticated. Raises Rejected."""
    try:
        _check_claims(claims, authenticator)
        mappings = authenticator.claim_mappings
        extra = {
            mapping.key: values
            for mapping in mappings.extra
            if (values := _texts(_evaluate(mapping.value_expression, claims), mapping.key))
        }
        uid = _value(claims, mappings.uid)
        if uid is not None and not isinstance(uid, str):
            raise Rejected("the uid is not a string")
        user = UserInfo(_username(claims, mappings.username), _groups(claims, mappings.groups), uid or "", extra)
        _check_user(user, authenticator)
    except CelEvaluationError as error:
        raise Rejected(f"error evaluating an expression: {error}") from error
    return user


def _check_claims(claims: Claims, authenticator: JwtAuthenticator) -> None:
    for rule in authenticator.claim_validation_rules:
        if rule.expression:
            if not claims_program(rule.expression, BOOL).evaluate({"claims": claims}, cost_limit=_COST_MAX):
                raise Rejected(f"validation expression {rule.expression!r} failed: {rule.message}")
        elif rule.claim not in claims:
            raise Rejected(f"required claim {rule.claim} not present in ID token")
        elif claims[rule.claim] != rule.required_value:
            raise Rejected(f"required claim {rule.claim} value does not match")


def _check_user(user: UserInfo, authenticator: JwtAuthenticator) -> None:
    described = {
        "username": user.name,
        "uid": user.uid,
        "groups": list(user.groups),
        "extra": {key: list(values) for key, values in user.extra.items()},
    }
    for rule in authenticator.user_validation_rules:
        if not user_program(rule.expression).evaluate({"user": described}, cost_limit=_COST_MAX):
            raise Rejected(f"user validation expression {rule.expression!r} failed: {rule.message}")


def _username(claims: Claims, mapping: PrefixedClaimOrExpression) -> str:
    if mapping.claim == "email" and claims.get("email_verified", True) is not True:
        raise Rejected("email not verified")
    name = _value(claims, mapping)
    if not isinstance(name, str) or not name:
        raise Rejected("the username claim or expression is not a string, or empty")
    return (mapping.prefix or "") + name


def _groups(claims: Claims, mapping: PrefixedClaimOrExpression) -> tuple[str, ...]:
    return tuple((mapping.prefix or "") + group for group in _texts(_value(claims, mapping), "groups"))


def _value(claims: Claims, mapping: ClaimOrExpression) -> Any:
    return _evaluate(mapping.expression, claims) if mapping.expression else claims.get(mapping.claim)


def _evaluate(expression: str, claims: Claims) -> Any:
    return claims_program(expression).evaluate({"claims": claims}, cost_limit=_COST_MAX)


def _texts(value: Any, name: str) -> tuple[str, ...]:
    """Converts a string, a list of strings or None to a tuple of non-empty strings. Raises Rejected."""
    values = [] if value is None else value if isinstance(value, list | tuple) else [value]
    if not all(isinstance(each, str) for each in values):
        raise Rejected(f"{name} is neither a string nor a list of strings")
    return tuple(each for each in values if each)
