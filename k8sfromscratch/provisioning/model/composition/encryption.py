"""Keeps the values that SOPS has encrypted out of the copies of a cluster file.

A copy has merged and overridden values, so it cannot be the encrypted file itself. It has the *token* of each encrypted
value, and the encrypted files from which the tokens are:

    alerts:
      webhook: ENC[AES256_GCM,data:…]
    encrypted_files:
      version: 1
      texts: [the text of secrets.yaml]

So a copy opens with the same keys as the user's files, also on another computer, and equal files have equal copies.
Commands move values between lists and files. A value is therefore recognized by its key and its content, not by its position.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.provisioning import decrypted, sops
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model import yaml_12

EMBEDDED = "encrypted_files"
VERSION = 1
OPEN_FIELDS = ("name", "provider", "machine_cidr")
"""They and the numbers of `pools` stay plain, so that `apply` can replace a copy whose keys the user no longer has."""

Keys = tuple[str, ...]


@dataclass(frozen=True, repr=False)
class Encryption:
    values: Mapping[str, Any] = field(default_factory=dict)
    """The plain value of each token."""
    texts: Mapping[str, str] = field(default_factory=dict)
    """The encrypted file of each token."""
    tokens: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """The token of each last key and `repr` of a value."""

    def __or__(self, other: "Encryption") -> "Encryption":
        values = {**self.values, **other.values}
        return Encryption(values, {**self.texts, **other.texts}, {**self.tokens, **other.tokens})

    def find_token(self, keys: Keys, value: Any) -> str | None:
        return self.tokens.get((keys[-1], repr(value))) if keys else None

    def has_value(self, value: Any) -> bool:
        return any(text == repr(value) for _, text in self.tokens)

    def seal(self, values: Mapping[str, Any]) -> dict[str, Any]:
        """Returns the values for a copy."""
        sealed: dict[str, Any] = map_leaves(dict(values), self._seal_value)
        texts = {self.texts[value] for _, value in decrypted.list_leaves(sealed) if sops.is_token(value)}
        return sealed | ({EMBEDDED: {"version": VERSION, "texts": sorted(texts)}} if texts else {})

    def _seal_value(self, keys: Keys, value: Any) -> Any:
        is_size = keys[0] in ("pools", "masters", "workers") and isinstance(value, int) and "options" not in keys
        return value if is_size or keys[0] in OPEN_FIELDS else self.find_token(keys, value) or value


def drop_tokens(value: Any) -> Any:
    """Returns the values of a copy without the encrypted ones."""
    if isinstance(value, dict):
        return {key: drop_tokens(item) for key, item in value.items() if key != EMBEDDED and not sops.is_token(item)}
    return [drop_tokens(item) for item in value if not sops.is_token(item)] if isinstance(value, list) else value


def map_leaves(value: Any, convert: Callable[[Keys, Any], Any], keys: Keys = ()) -> Any:
    """Returns a copy with each single value converted. The items of a list have the keys of the list."""
    if isinstance(value, dict):
        return {key: map_leaves(item, convert, (*keys, str(key))) for key, item in value.items()}
    if isinstance(value, list):
        return [map_leaves(item, convert, keys) for item in value]
    return convert(keys, value)


def open_file(text: str, path: Path) -> tuple[dict[str, Any], Encryption]:
    """Returns the plain values of a text that sops has encrypted. Raises SpecError."""
    if sops.find_format(text, path.name) not in ("yaml", "json"):
        raise SpecError(
            f"{path}: sops has not encrypted it as YAML: encrypt it with `--input-type yaml --output-type yaml`"
        )
    plain = sops.decrypt(text, path).decode()
    try:
        values = yaml_12.load(plain)
    except yaml.YAMLError as error:
        line, cause = yaml_12.explain(error, plain)
        raise SpecError(f"{path}: line {line} of the decrypted text: {cause}") from None
    pairs = list(sops.pair_values(yaml_12.load(text), values))
    return values, Encryption(
        values={token: value for _, token, value in pairs},
        texts={token: text for _, token, _ in pairs},
        tokens={(keys[-1], repr(value)): token for keys, token, value in pairs},
    )


def open_copy(sealed: Mapping[str, Any], path: Path) -> tuple[dict[str, Any], Encryption]:
    """Reverses `Encryption.seal`. Raises SpecError."""
    match sealed[EMBEDDED]:
        case {"version": version, "texts": [*texts]} if version == VERSION and all(map(_is_encrypted, texts)):
            encryption = Encryption()
        case _:
            raise SpecError(f"{path}: {EMBEDDED} is damaged, or from a newer release", code=Code.STATE_DAMAGED)
    for text in texts:
        encryption |= open_file(text, path)[1]
    values = {name: value for name, value in sealed.items() if name != EMBEDDED}
    return map_leaves(values, lambda _, value: encryption.values.get(value, value)), encryption


def _is_encrypted(text: Any) -> bool:
    return isinstance(text, str) and sops.find_format(text) is not None
