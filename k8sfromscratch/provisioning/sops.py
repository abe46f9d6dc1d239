"""Recognizes files that SOPS has encrypted, and decrypts them with the program `sops`.

The text goes through pipes, so no plain text reaches a file. sops finds the user's keys itself. Each decryption passes
its secrets to `decrypted`, which keeps them out of messages.
"""

import base64
import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import InputUnavailable
from k8sfromscratch.provisioning.paths import decode_user_text, read_user_text
from k8sfromscratch.provisioning.shell import is_installed

Format = Literal["yaml", "json", "dotenv", "ini", "binary"]

METADATA = "sops"
"""The field with the keys and the checksum of an encrypted document."""
CONFIGURATION = ".sops.yaml"
OPERATORS_KIND = "SopsSecret"
"""An operator in the cluster decrypts these objects, so they stay as they are."""
KEY_VARIABLES = ("SOPS_AGE_KEY_FILE", "SOPS_AGE_SSH_PRIVATE_KEY_FILE", "GNUPGHOME", "XDG_CONFIG_HOME")
"""They name the places of keys, and contain no key."""
TIMEOUT_S = 300
"""sops may ask for a passphrase, or for the touch of a hardware key."""
_TOKEN = re.compile(r"ENC\[AES256_GCM,data:[^,]*,iv:[^,]+,tag:[^,]+,type:(\w+)\]")
_SIGNS: dict[Format, str] = {"yaml": r"^sops:", "dotenv": r"^sops_mac=", "ini": r"^\[sops\]"}


def is_token(value: Any) -> bool:
    """Returns whether this is an encrypted value."""
    return isinstance(value, str) and bool(_TOKEN.fullmatch(value))


def is_comment(value: Any) -> bool:
    """sops stores a comment in a list as an item."""
    return is_token(value) and value.endswith(",type:comment]")


def find_token(document: Any) -> str | None:
    """Returns the keys that lead to an encrypted value, such as `data.password`, or None."""
    return next((".".join(keys) for keys, value in decrypted.list_leaves(document) if is_token(value)), None)


def has_inner_document(values: Any) -> bool:
    """Returns whether the values of a chart contain a whole encrypted document, which an operator will decrypt."""
    return any(METADATA in keys[1:] for keys, _ in decrypted.list_leaves(values))


def find_format(text: str, name: str = "") -> Format | None:
    """Returns None if sops has not encrypted the text. `name` is the name of its file."""
    if not _TOKEN.search(text) or re.search(rf"""^\s*"?kind"?: *["']?{OPERATORS_KIND}\b""", text, re.MULTILINE):
        return None
    with suppress(ValueError):
        if isinstance(document := json.loads(text), dict) and METADATA in document:
            is_whole = document.keys() == {"data", METADATA} and is_token(document["data"])
            return "binary" if is_whole and not name.endswith(".json") else "json"
    return next((kind for kind, sign in _SIGNS.items() if re.search(sign, text, re.MULTILINE)), None)


def is_encrypted(file: Path) -> bool:
    """Returns False for a file that is no readable text. The program that needs the file reports that."""
    try:
        return find_format(read_user_text(file), file.name) is not None
    except (OSError, ValueError):
        return False


def read_plain(file: Path, keys: tuple[str, ...] = ()) -> bytes:
    """Returns the content of a file, which is decrypted if necessary. Raises InputUnavailable and OSError.

    `keys` lead to the place that the file's content has in a document, such as `values` for those of a chart.
    """
    return decrypt(read_user_text(file), file, keys) if is_encrypted(file) else file.read_bytes()


def read_text(path: Path | str, keys: tuple[str, ...] = ()) -> str:
    """Like `read_user_text`, for a file that may be encrypted. Raises InputUnavailable, OSError and ValueError."""
    file = Path(path)
    text = read_user_text(file)
    return decode_user_text(decrypt(text, file, keys), file) if find_format(text, file.name) else text


def decrypt(text: str, file: Path, keys: tuple[str, ...] = ()) -> bytes:
    """Returns the plain content of an encrypted text, which is from `file`. Raises InputUnavailable."""
    kind = find_format(text, file.name) or "yaml"
    try:
        plain = _run(text, kind)
    except ValueError as error:
        raise InputUnavailable(f"{file} is encrypted, and {error}", code=Code.DECRYPTION_FAILED) from None
    decrypted.remember(*_list_secrets(text, plain, kind, keys))
    return plain


@cached()
def _run(text: str, kind: Format) -> bytes:
    """Raises ValueError. `shell.run` would change the line ends in the result, and refuse binary data."""
    if not is_installed("sops"):
        raise ValueError("the program sops is not on PATH: install it as https://getsops.io/docs/ describes")
    argv = ["sops", "--decrypt", f"--input-type={kind}", f"--output-type={kind}", "/dev/stdin"]
    try:
        done = subprocess.run(argv, input=text.encode(), capture_output=True, timeout=TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        raise ValueError(f"sops has not decrypted it within {TIMEOUT_S} s") from None
    if done.returncode != 0:
        output = re.sub(
            r"(?s)Input string .* does not match", "A value does not match", done.stderr.decode(errors="replace")
        )
        has_no_key = "Failed to get the data key" in output
        remedy = (
            "provide one of its keys, for example in SOPS_AGE_KEY_FILE" if has_no_key else "change it only with sops"
        )
        raise ValueError(f"sops cannot decrypt it: {remedy}\n{output.partition('goroutine ')[0].strip()}")
    return done.stdout


def pair_values(encrypted: Any, plain: Any, keys: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str, Any]]:
    """Yields the keys, the token and the plain value of each encrypted value of a document."""
    if isinstance(encrypted, dict) and isinstance(plain, dict):
        for key, item in plain.items():
            yield from pair_values(encrypted.get(key), item, (*keys, str(key)))
    elif isinstance(encrypted, list) and isinstance(plain, list):
        for token, item in zip((token for token in encrypted if not is_comment(token)), plain, strict=False):
            yield from pair_values(token, item, keys)
    elif is_token(encrypted):
        yield keys, encrypted, plain


def _list_secrets(text: str, plain: bytes, kind: Format, keys: tuple[str, ...]) -> Iterator[bytes]:
    try:
        documents = zip(_parse(text, kind), _parse(plain.decode(), kind), strict=False)
    except (yaml.YAMLError, ValueError):
        yield from (plain, plain.strip())
        yield from re.findall(rb"""[:=][ \t]*["']?([^\r\n]*[^\s"',])""", plain)
        return
    for encrypted, document in documents:
        for location, _, value in pair_values(encrypted, document, keys):
            if decrypted.is_secret(location, value) and not isinstance(value, bool):
                yield str(value).encode()
                if location[:1] == ("data",):
                    with suppress(ValueError):
                        yield base64.b64decode(str(value), validate=True)


def _parse(text: str, kind: Format) -> list[Any]:
    """Raises ValueError for a format without documents."""
    if kind not in ("yaml", "json"):
        raise ValueError(kind)
    return yaml_limits.load_all(text) if kind == "yaml" else [json.loads(text)]
