"""Credentials for private registries: reads image pull secrets and finds the credentials for an image.

A secret contains a configuration of Docker, in one of two types:

    kubernetes.io/dockerconfigjson    key .dockerconfigjson    {"auths": {LOCATION: ENTRY, …}}
    kubernetes.io/dockercfg           key .dockercfg           {LOCATION: ENTRY, …}

A location is `[https://]HOST[:PORT][/PATH]`. Parts of the host can have wildcards, and the path is a prefix of the
image's:

    https://index.docker.io/v1/    images of Docker Hub, written with or without docker.io
    *.example.com                  eu.example.com/app, but not example.com/app or a.eu.example.com/app
    example.com/team               example.com/team/app
"""

import binascii
from base64 import b64decode
from collections.abc import Iterable, Iterator
from dataclasses import field
from fnmatch import fnmatchcase

import orjson

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import record
from k8sfromscratch.core.images.names import DEFAULT_HOST, ImageName, parse_image_name

_KEYS = {"kubernetes.io/dockerconfigjson": ".dockerconfigjson", "kubernetes.io/dockercfg": ".dockercfg"}
_HUB = "index.docker.io"


class InvalidPullSecret(Exception):
    """The secret is not valid. The message contains its name, but none of its contents."""


@record
class RegistryCredentials:
    """User name and password for a registry."""

    username: str
    password: str = field(repr=False)


Entry = tuple[str, RegistryCredentials]
"""A location and its credentials."""


def find_credentials(image: str, secrets: Iterable[Object]) -> list[RegistryCredentials]:
    """Returns all credentials whose location matches the image, longest location first. Raises InvalidPullSecret."""
    return select_credentials(image, [entry for secret in secrets for entry in _read_entries(secret)])


def read_docker_config(content: bytes) -> list[Entry]:
    """Reads Docker's config.json. Raises ValueError."""
    try:
        return _parse_auths(orjson.loads(content).get("auths") or {})
    except (AttributeError, TypeError) as error:
        raise ValueError("not a configuration of Docker") from error


def parse_location(location: str, username: str, password: str) -> Entry:
    return _normalize_location(location), RegistryCredentials(username, password)


def is_matched_by(image: str, locations: Iterable[str]) -> bool:
    """Returns whether one of the locations matches the image."""
    name = parse_image_name(image)
    return any(_matches(_normalize_location(location), name) for location in locations)


def select_credentials(image: str, entries: Iterable[Entry]) -> list[RegistryCredentials]:
    """Returns the credentials of all locations that match the image, longest location first."""
    name = parse_image_name(image)
    entries = sorted(entries, key=lambda entry: entry[0], reverse=True)
    found = [credentials for location, credentials in entries if _matches(location, name)]
    if not found and name.host == DEFAULT_HOST:
        found = [credentials for location, credentials in entries if location == _HUB]
    return list(dict.fromkeys(found))


def _read_entries(secret: Object) -> Iterator[tuple[str, RegistryCredentials]]:
    """Yields the locations and credentials in a secret. A secret of another type contains none."""
    key = _KEYS.get(secret.get("type", ""), "")
    data = (secret.get("data") or {}).get(key)
    if not data:
        return
    try:
        content = orjson.loads(b64decode(data))
        yield from _parse_auths(content.get("auths") or {} if key == ".dockerconfigjson" else content)
    except (ValueError, AttributeError, TypeError) as error:
        raise InvalidPullSecret(f"secret {secret['metadata']['name']} has no valid {key}") from error


def _parse_auths(auths: Object) -> list[Entry]:
    return [(_normalize_location(location), _read_credentials(entry)) for location, entry in auths.items()]


def _read_credentials(entry: Object) -> RegistryCredentials:
    """Reads one entry. `auth` contains `USERNAME:PASSWORD` in base64 and has priority over the separate fields."""
    if not entry.get("auth"):
        return RegistryCredentials(entry.get("username") or "", entry.get("password") or "")
    text = str(entry["auth"])
    username, colon, password = b64decode(text + "=" * (-len(text) % 4), validate=True).decode().partition(":")
    if not colon:
        raise binascii.Error("auth has no colon")
    return RegistryCredentials(username, password.strip("\0"))


def _normalize_location(location: str) -> str:
    """Removes the scheme and the API version from a location."""
    host, _, path = location.removeprefix("https://").removeprefix("http://").partition("/")
    path = path.removeprefix("v1/").removeprefix("v2/")
    return f"{host}/{path}" if path else host


def _matches(location: str, image: ImageName) -> bool:
    host, _, path = location.partition("/")
    wanted, _, wanted_port = host.partition(":")
    found, _, port = image.host.partition(":")
    patterns, parts = wanted.split("."), found.split(".")
    if wanted_port != port or len(patterns) != len(parts) or not image.path.startswith(path):
        return False
    return all(fnmatchcase(part, pattern) for part, pattern in zip(parts, patterns, strict=True))
