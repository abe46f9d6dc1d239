"""The EncryptionConfiguration file (apiserver.config.k8s.io/v1). It defines which providers encrypt which resources.

    resources:
    - resources: [secrets, widgets.example.com]     # also "*." (core group), "*.apps" (one group), "*.*" (everything)
      providers:
      - aescbc: {keys: [{name: key1, secret: BASE64}]}   # the first provider encrypts
      - identity: {}                                     # all providers decrypt

Source of the rules: staging/src/k8s.io/apiserver/pkg/apis/apiserver/validation/validation_encryption.go.
"""

import base64
import binascii
from collections.abc import Iterator, Mapping
from typing import Any, Literal

from pydantic import Field, field_validator, model_validator

from k8sfromscratch.core.cel.errors import CelEvaluationError
from k8sfromscratch.core.cel.values import parse_duration
from k8sfromscratch.core.configuration_model import ConfigurationModel

AES_KEY_BYTES = (16, 24, 32)
SECRETBOX_KEY_BYTES = (32,)
KMS_TIMEOUT_S_MAX = 10.0
"""The maximum time that our gRPC client waits for a response."""
_WITHOUT_API = frozenset({"apiserveripinfo", "serviceipallocations", "servicenodeportallocations"})
"""Internal records of upstream. They have no REST API, so a configuration cannot contain them."""


class Key(ConfigurationModel):
    name: str = Field(min_length=1)
    secret: str = Field(min_length=1, repr=False)

    @property
    def value(self) -> bytes:
        return base64.b64decode(self.secret, validate=True)

    @field_validator("secret")
    @classmethod
    def _is_base64(cls, secret: str) -> str:
        try:
            base64.b64decode(secret, validate=True)
        except (binascii.Error, ValueError) as error:
            raise ValueError("secrets must be base64 encoded") from error
        return secret

    def check_length(self, allowed: tuple[int, ...]) -> None:
        if len(self.value) not in allowed:
            raise ValueError(
                f"secret is not of the expected length, got {len(self.value)}, expected one of {list(allowed)}"
            )


class Keys(ConfigurationModel):
    keys: list[Key] = Field(min_length=1)


class Kms(ConfigurationModel):
    """A KMS plugin, which encrypts the apiserver's keys (KEP-3299)."""

    api_version: Literal["v2"] = Field(alias="apiVersion")
    name: str = Field(min_length=1)
    endpoint: str
    timeout: str = "3s"

    @property
    def timeout_s(self) -> float:
        return parse_duration(self.timeout).ns / 1e9

    @model_validator(mode="after")
    def _check(self) -> "Kms":
        if ":" in self.name:
            raise ValueError(f"invalid KMS provider name {self.name}, must not contain ':'")
        if not self.endpoint.startswith("unix://") or not self.endpoint.removeprefix("unix://"):
            raise ValueError(f"unsupported endpoint {self.endpoint!r} for KMS provider, only unix:///PATH is supported")
        try:
            is_supported = 0 < self.timeout_s <= KMS_TIMEOUT_S_MAX
        except CelEvaluationError as error:
            raise ValueError(f"timeout {self.timeout!r} is not a duration such as 3s") from error
        if not is_supported:
            raise ValueError(f"timeout should be a positive value of at most {KMS_TIMEOUT_S_MAX:g}s")
        return self


class Provider(ConfigurationModel):
    """One provider. Exactly one of the fields is set."""

    identity: dict[str, Any] | None = None
    aesgcm: Keys | None = None
    aescbc: Keys | None = None
    secretbox: Keys | None = None
    kms: Kms | None = None

    @model_validator(mode="after")
    def _check(self) -> "Provider":
        given = [name for name in type(self).model_fields if getattr(self, name) is not None]
        if not given:
            raise ValueError(
                "provider does not contain any of the expected providers: KMS, AESGCM, AESCBC, Secretbox, Identity"
            )
        if len(given) > 1:
            raise ValueError(
                "more than one provider specified in a single element, should split into different list elements"
            )
        for keys, allowed in (
            (self.aesgcm, AES_KEY_BYTES),
            (self.aescbc, AES_KEY_BYTES),
            (self.secretbox, SECRETBOX_KEY_BYTES),
        ):
            for key in keys.keys if keys is not None else ():
                key.check_length(allowed)
        return self


class ResourceProviders(ConfigurationModel):
    resources: list[str] = Field(min_length=1)
    providers: list[Provider] = Field(min_length=1)

    @field_validator("resources")
    @classmethod
    def _check(cls, names: list[str]) -> list[str]:
        for name in names:
            _check_name(name)
        groups = [split(name) for name in names]
        for plural, group in groups:
            wider = {("*", "*"), ("*", group)} - {(plural, group)}
            if any(other in wider for other in groups):
                raise ValueError(
                    "using overlapping resources such as 'secrets' and '*.' in the same resource list is not allowed as"
                    " they will be masked"
                )
        return names


class EncryptionConfiguration(ConfigurationModel):
    api_version: Literal["apiserver.config.k8s.io/v1"] = Field(alias="apiVersion")
    kind: Literal["EncryptionConfiguration"]
    resources: list[ResourceProviders] = Field(min_length=1)

    @model_validator(mode="after")
    def _check(self) -> "EncryptionConfiguration":
        names = [kms.name for kms in self.kms_plugins()]
        for name in names:
            if names.count(name) > 1:
                raise ValueError(f"duplicate KMS provider name {name}, names must be unique")
        seen: set[tuple[str, str]] = set()
        for entry in self.resources:
            for name in entry.resources:
                plural, group = split(name)
                for earlier in (("*", group), ("*", "*")):
                    if earlier in seen:
                        raise ValueError(f'resource "{name}" is masked by earlier rule "{".".join(earlier)}"')
                seen.add((plural, group))
        return self

    def kms_plugins(self) -> Iterator[Kms]:
        for entry in self.resources:
            for provider in entry.providers:
                if provider.kms is not None:
                    yield provider.kms

    def group_providers(self) -> dict[tuple[str, str], list[Provider]]:
        """Returns the providers of each (plural, group). A resource in several entries has the providers of all, in
        their order.
        """
        providers: dict[tuple[str, str], list[Provider]] = {}
        for entry in self.resources:
            for name in entry.resources:
                providers.setdefault(split(name), []).extend(entry.providers)
        return providers


def split(name: str) -> tuple[str, str]:
    """Splits the name of a resource into (plural, group): `widgets.example.com` into ("widgets", "example.com")."""
    plural, _, group = name.partition(".")
    return plural, group


def find(rules: Mapping[tuple[str, str], Any], plural: str, group: str) -> Any | None:
    """Returns the rule of the resource, of its group, or of all resources. The most specific one applies. None if no
    rule applies.
    """
    for key in ((plural, group), ("*", group), ("*", "*")):
        if key in rules:
            return rules[key]
    return None


def _check_name(name: str) -> None:
    plural, group = split(name)
    if name == "*":
        raise ValueError("use '*.' to encrypt all the resources from core API group or *.* to encrypt all resources")
    if not plural or name != name.lower():
        raise ValueError(f"{name!r} is not a resource: expected lower-case PLURAL or PLURAL.GROUP")
    if group == "" and plural in _WITHOUT_API:
        raise ValueError("resources which do not have REST API/s cannot be encrypted")
    if group == "extensions":
        raise ValueError("'extensions' group has been removed and cannot be used for encryption")
    if (plural, group) == ("events", "events.k8s.io"):
        raise ValueError("encrypting the same resource across groups is not supported")
