"""Where the secrets of a cluster file may be, and the form of the file without them."""

from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.errors import InputUnavailable
from k8sfromscratch.provisioning.model.composition.documents import Document
from k8sfromscratch.provisioning.model.composition.encryption import Encryption, Keys, map_leaves
from k8sfromscratch.provisioning.model.sections.credentials import hide_password
from k8sfromscratch.provisioning.plan import HIDDEN

ENCRYPTED = "(encrypted)"
_SECRET_FIELDS = frozenset(("values", "options", "webhook", "heartbeat"))
_PUBLIC_URLS = frozenset(("repository", "chart", "path", "kustomization", "image", "libvirt_uri", "endpoints"))
"""They become arguments of programs, which all users of a computer can read, or fields of a lab's record."""


def refuse_exposed_passwords(document: Document) -> None:
    """Raises InputUnavailable for an encrypted password in a URL that cannot stay secret."""
    for keys, value in decrypted.list_leaves(dict(document.values)):
        is_exposed = keys[-1] in _PUBLIC_URLS and not _SECRET_FIELDS.intersection(keys)
        if is_exposed and document.encryption.find_token(keys, value) and _has_credentials(str(value)):
            raise InputUnavailable(
                f"{document.word_places.get(value) or document.locate(*keys)}: {keys[-1]}: the password in this URL is"
                " encrypted, but other programs would get it as an argument: download the file yourself and name its"
                " path, or use `helm registry login` or Git's credential helper"
            )


def _has_credentials(text: str) -> bool:
    """With HTTP, the user's name can be a token."""
    try:
        url = urlsplit(text)
    except ValueError:
        return False  # the validation reports it
    return bool(url.password or (url.username and url.scheme in ("http", "https")))


def hide_values(values: Mapping[str, Any], encryption: Encryption) -> dict[str, Any]:
    """Returns the values without those that are encrypted, and without the plain ones that can be secrets."""

    def hide(keys: Keys, value: Any) -> Any:
        if encryption.find_token(keys, value):
            return ENCRYPTED
        if _SECRET_FIELDS.intersection(keys) or (len(keys) == 1 and _is_section_text(value)):
            return HIDDEN
        return _hide_query(hide_password(value)) if isinstance(value, str) else value

    return dict(map_leaves(dict(values), hide))


def _is_section_text(value: Any) -> bool:
    """A variable has a whole section as YAML text."""
    return isinstance(value, str) and any(f"{field}:" in value.replace('"', "") for field in _SECRET_FIELDS)


def _hide_query(text: str) -> str:
    address, mark, _ = text.partition("?")
    return f"{address}?{HIDDEN}" if mark and address.startswith(("http://", "https://")) else text
