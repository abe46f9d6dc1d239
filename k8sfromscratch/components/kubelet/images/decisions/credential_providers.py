"""Credential providers: programs on the node that return credentials for images (KEP-2133).

Cloud providers use them, because their registries accept only passwords that expire soon. The configuration is
upstream's:

    apiVersion: kubelet.config.k8s.io/v1
    kind: CredentialProviderConfig
    providers:
      - name: ecr-credential-provider                        a program in --image-credential-provider-bin-dir
        apiVersion: credentialprovider.kubelet.k8s.io/v1
        matchImages: ["*.dkr.ecr.*.amazonaws.com"]
        defaultCacheDuration: 12h
        args: [get-credentials]
        env: [{name: AWS_PROFILE, value: node}]

The kubelet writes a CredentialProviderRequest to the program's standard input, and reads a CredentialProviderResponse
from its output.
"""

from collections.abc import Mapping, Sequence
from dataclasses import field
from typing import Any

import orjson

from k8sfromscratch.api.encoding import yaml_body
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.times import parse_duration_s
from k8sfromscratch.common.records import record
from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.core.images.registry_credentials import Entry, parse_location

CONFIG_VERSIONS = tuple(f"kubelet.config.k8s.io/{version}" for version in ("v1", "v1beta1", "v1alpha1"))
PROVIDER_VERSIONS = tuple(f"credentialprovider.kubelet.k8s.io/{version}" for version in ("v1", "v1beta1", "v1alpha1"))
_FIELDS = {"name", "apiVersion", "matchImages", "defaultCacheDuration", "args", "env"}


class InvalidProviderConfig(ValueError):
    """The configuration of the credential providers is not valid."""


@record
class Provider:
    """One program. `cache_s` is how long its answers are valid if they do not define it."""

    name: str
    api_version: str
    match_images: tuple[str, ...]
    cache_s: float
    args: tuple[str, ...] = ()
    environment: Mapping[str, str] = field(default_factory=dict)


@record
class ProviderAnswer:
    """Credentials by location. They are valid for `cache_s` seconds, for all images with the same `cache_key`."""

    entries: Sequence[Entry]
    cache_key: str
    cache_s: float


def parse_providers(content: bytes) -> list[Provider]:
    """Reads a CredentialProviderConfig (YAML or JSON). Raises InvalidProviderConfig."""
    try:
        config, _ = yaml_body.parse(content)
    except BadRequest as error:
        raise InvalidProviderConfig(error.message) from error
    if (
        not isinstance(config, dict)
        or config.get("kind") != "CredentialProviderConfig"
        or config.get("apiVersion") not in CONFIG_VERSIONS
    ):
        raise InvalidProviderConfig(f"expected a CredentialProviderConfig of apiVersion {CONFIG_VERSIONS[0]}")
    providers = config.get("providers")
    if not isinstance(providers, list) or not providers:
        raise InvalidProviderConfig("providers: at least 1 item is required")
    return [_parse_provider(entry, f"providers[{index}]") for index, entry in enumerate(providers)]


def _parse_provider(entry: Any, path: str) -> Provider:
    if not isinstance(entry, dict):
        raise InvalidProviderConfig(f"{path}: expected an object")
    if unsupported := sorted(entry.keys() - _FIELDS):
        raise InvalidProviderConfig(f"{path}: {', '.join(unsupported)}: not supported")
    name, version = entry.get("name"), entry.get("apiVersion")
    if not isinstance(name, str) or not name or "/" in name or " " in name or name in (".", ".."):
        raise InvalidProviderConfig(f"{path}.name: expected the name of a program without a path")
    if version not in PROVIDER_VERSIONS:
        raise InvalidProviderConfig(f"{path}.apiVersion: expected one of {', '.join(PROVIDER_VERSIONS)}")
    if not entry.get("matchImages"):
        raise InvalidProviderConfig(f"{path}.matchImages: at least 1 item is required")
    try:
        cache_s = parse_duration_s(str(entry.get("defaultCacheDuration", "")))
        return Provider(
            name,
            version,
            tuple(str(image) for image in entry["matchImages"]),
            cache_s,
            tuple(str(word) for word in entry.get("args") or ()),
            {str(variable["name"]): str(variable.get("value", "")) for variable in entry.get("env") or ()},
        )
    except (ValueError, TypeError, KeyError) as error:
        raise InvalidProviderConfig(f"{path}: {error}") from error


def build_request(provider: Provider, image: str) -> bytes:
    return orjson.dumps({"kind": "CredentialProviderRequest", "apiVersion": provider.api_version, "image": image})


def parse_answer(provider: Provider, image: str, output: bytes) -> ProviderAnswer:
    """Reads a CredentialProviderResponse. Raises ValueError."""
    answer = orjson.loads(output)
    if not isinstance(answer, dict) or answer.get("kind") != "CredentialProviderResponse":
        raise ValueError("the output is not a CredentialProviderResponse")
    if answer.get("apiVersion") != provider.api_version:
        raise ValueError(
            f"apiVersion from credential plugin response did not match expected apiVersion:"
            f" {provider.api_version}, actual apiVersion: {answer.get('apiVersion')}"
        )
    duration = answer.get("cacheDuration")
    auths: Object = answer.get("auth") or {}
    return ProviderAnswer(
        [parse_location(where, entry.get("username", ""), entry.get("password", "")) for where, entry in auths.items()],
        _build_cache_key(answer.get("cacheKeyType"), image),
        provider.cache_s if duration is None else parse_duration_s(str(duration)),
    )


def list_cache_keys(image: str) -> list[str]:
    """Returns the keys under which an answer for this image can be cached."""
    return [_build_cache_key(kind, image) for kind in ("Image", "Registry", "Global")]


def _build_cache_key(kind: Any, image: str) -> str:
    match kind:
        case "Image":
            return f"image {image}"
        case "Registry":
            return f"registry {parse_image_name(image).host}"
        case "Global":
            return "global"
    raise ValueError(f"credential provider plugin did not return a valid cacheKeyType: {kind!r}")
