"""The AuthenticationConfiguration file (apiserver.config.k8s.io/v1): which issuers' JSON Web Tokens identify users.

    jwt:
    - issuer: {url: https://login.example.com, audiences: [kubernetes]}
      claimMappings:
        username: {claim: sub, prefix: "login:"}              # or {expression: "'login:' + claims.sub"}
        groups: {expression: "claims.roles.split(',')"}
      claimValidationRules: [{claim: hd, requiredValue: example.com}]
      userValidationRules: [{expression: "!user.username.startsWith('system:')", message: reserved}]
    anonymous: {enabled: true, conditions: [{path: /livez}]}

Source of the rules: staging/src/k8s.io/apiserver/pkg/apis/apiserver/validation/validation.go.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Literal
from urllib.parse import urlsplit

from pydantic import ConfigDict, Field, model_validator
from pydantic.alias_generators import to_camel

from k8sfromscratch.api.names import check_dns_subdomain
from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.core.cel import (
    BOOL,
    DYN,
    STRING,
    CelError,
    CelType,
    Program,
    compile_expression,
    list_of,
    map_of,
    object_of,
)
from k8sfromscratch.core.configuration_model import ConfigurationModel

_ISSUERS_MAX = 64
_CLAIMS = {"claims": map_of(STRING, DYN)}
_USER = {
    "user": object_of(
        "kubernetes.UserInfo",
        {"username": STRING, "uid": STRING, "groups": list_of(STRING), "extra": map_of(STRING, list_of(STRING))},
    )
}
_KUBERNETES_DOMAIN = re.compile(r"(^|\.)(k8s|kubernetes)\.io$")


@cached()
def claims_program(expression: str, result: CelType | None = None) -> Program:
    """Compiles a CEL expression with the variable `claims`. Raises ValueError."""
    return _compiled(expression, _CLAIMS, result)


@cached()
def user_program(expression: str) -> Program:
    """Compiles a CEL condition with the variable `user`. Raises ValueError."""
    return _compiled(expression, _USER, BOOL)


def _compiled(expression: str, variables: dict[str, CelType], result: CelType | None) -> Program:
    try:
        return compile_expression(expression, variables, result=result)
    except CelError as error:
        raise ValueError(f"compilation failed: {error}") from error


class _Model(ConfigurationModel):
    model_config = ConfigDict(alias_generator=to_camel)


class Issuer(_Model):
    url: str
    discovery_url: str = Field("", alias="discoveryURL")
    certificate_authority: str = ""
    audiences: list[str] = Field(min_length=1)
    audience_match_policy: Literal["", "MatchAny"] = ""
    egress_selector_type: Literal[""] = ""
    """Egress selectors are not supported."""

    @model_validator(mode="after")
    def _check(self) -> "Issuer":
        for name, url in (("url", self.url), ("discoveryURL", self.discovery_url)):
            if url or name == "url":
                _check_url(name, url)
        if self.discovery_url.rstrip("/") == self.url.rstrip("/"):
            raise ValueError("discoveryURL must be different from URL")
        if "" in self.audiences or _repeated(self.audiences):
            raise ValueError("audiences must be different and not empty")
        if len(self.audiences) > 1 and not self.audience_match_policy:
            raise ValueError("audienceMatchPolicy must be MatchAny for multiple audiences")
        return self


class ClaimOrExpression(_Model):
    """A mapping from a claim, or from a CEL expression. At most one of the two is set."""

    claim: str = ""
    expression: str = ""

    @model_validator(mode="after")
    def _check_expression(self) -> "ClaimOrExpression":
        if self.claim and self.expression:
            raise ValueError("claim and expression can't both be set")
        if self.expression:
            claims_program(self.expression)
        return self


class PrefixedClaimOrExpression(ClaimOrExpression):
    prefix: str | None = None

    @model_validator(mode="after")
    def _check_prefix(self) -> "PrefixedClaimOrExpression":
        if self.claim and self.prefix is None:
            raise ValueError('prefix is required when claim is set; it can be ""')
        if not self.claim and self.prefix is not None:
            raise ValueError("prefix can only be set with claim")
        return self


class ExtraMapping(_Model):
    key: str
    value_expression: str = Field(min_length=1)

    @model_validator(mode="after")
    def _check(self) -> "ExtraMapping":
        domain, slash, path = self.key.partition("/")
        if not slash or not path or check_dns_subdomain(domain):
            raise ValueError("key must be a domain-prefixed path, such as example.org/foo")
        if self.key != self.key.lower():
            raise ValueError("key must be lowercase")
        if _KUBERNETES_DOMAIN.search(domain):
            raise ValueError("k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use")
        claims_program(self.value_expression)
        return self


class ClaimMappings(_Model):
    username: PrefixedClaimOrExpression
    groups: PrefixedClaimOrExpression = PrefixedClaimOrExpression()
    uid: ClaimOrExpression = ClaimOrExpression()
    extra: list[ExtraMapping] = []

    @model_validator(mode="after")
    def _check(self) -> "ClaimMappings":
        if not self.username.claim and not self.username.expression:
            raise ValueError("username: claim or expression is required")
        if _repeated(mapping.key for mapping in self.extra):
            raise ValueError("extra: each key can be mapped only once")
        return self


class ClaimValidationRule(_Model):
    claim: str = ""
    required_value: str = ""
    expression: str = ""
    message: str = ""

    @model_validator(mode="after")
    def _check(self) -> "ClaimValidationRule":
        if bool(self.claim) == bool(self.expression):
            raise ValueError("exactly one of claim and expression is required")
        if self.claim and self.message:
            raise ValueError("message may not be specified when claim is set")
        if self.expression:
            if self.required_value:
                raise ValueError("requiredValue may not be specified when expression is set")
            claims_program(self.expression, BOOL)
        return self


class UserValidationRule(_Model):
    expression: str = Field(min_length=1)
    message: str = ""

    @model_validator(mode="after")
    def _check(self) -> "UserValidationRule":
        user_program(self.expression)
        return self


class JwtAuthenticator(_Model):
    issuer: Issuer
    claim_mappings: ClaimMappings
    claim_validation_rules: list[ClaimValidationRule] = []
    user_validation_rules: list[UserValidationRule] = []

    @model_validator(mode="after")
    def _check(self) -> "JwtAuthenticator":
        rules = self.claim_validation_rules
        if _repeated(rule.claim or rule.expression for rule in rules):
            raise ValueError("claimValidationRules: each claim and expression can be named only once")
        if _repeated(rule.expression for rule in self.user_validation_rules):
            raise ValueError("userValidationRules: each expression can be named only once")
        username = self.claim_mappings.username.expression
        checked = [username, *(rule.expression for rule in rules)]
        checked += [mapping.value_expression for mapping in self.claim_mappings.extra]
        if _uses([username], "email") and not _uses(checked, "email_verified"):
            raise ValueError(
                "claims.email_verified must be used in claimMappings.username.expression or"
                " claimMappings.extra[*].valueExpression or claimValidationRules[*].expression when claims.email is used"
                " in claimMappings.username.expression"
            )
        return self


class AnonymousCondition(_Model):
    path: str


class Anonymous(_Model):
    enabled: bool = False
    conditions: list[AnonymousCondition] = []

    @model_validator(mode="after")
    def _check(self) -> "Anonymous":
        if self.conditions and not self.enabled:
            raise ValueError("enabled should be set to true when conditions are defined")
        return self


class AuthenticationConfiguration(_Model):
    api_version: Literal[
        "apiserver.config.k8s.io/v1", "apiserver.config.k8s.io/v1beta1", "apiserver.config.k8s.io/v1alpha1"
    ]
    kind: Literal["AuthenticationConfiguration"]
    jwt: list[JwtAuthenticator] = Field([], max_length=_ISSUERS_MAX)
    anonymous: Anonymous | None = None

    @model_validator(mode="after")
    def _check(self) -> "AuthenticationConfiguration":
        if _repeated(each.issuer.url for each in self.jwt):
            raise ValueError("jwt: each issuer URL can be configured only once")
        if _repeated(each.issuer.discovery_url for each in self.jwt if each.issuer.discovery_url):
            raise ValueError("jwt: each discoveryURL can be configured only once")
        return self


def _check_url(name: str, url: str) -> None:
    """Checks the URL `url` of an issuer. `name` is the name of its field. Raises ValueError."""
    if not url:
        raise ValueError(f"{name} is required")
    parts = urlsplit(url)
    if parts.scheme != "https" or not parts.hostname:
        raise ValueError(f"{name}: URL scheme must be https")
    if parts.username is not None or parts.query or parts.fragment:
        raise ValueError(f"{name}: URL must not contain a username, a password, a query or a fragment")


def _repeated(names: Iterable[str]) -> bool:
    return any(count > 1 for count in Counter(names).values())


def _uses(expressions: Sequence[str], claim: str) -> bool:
    named = re.compile(rf"""claims\s*(\.\??\s*{claim}\b|\[\??\s*["']{claim}["']\s*\])""")
    return any(named.search(expression) for expression in expressions)
