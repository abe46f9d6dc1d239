"""The types of fields that can contain a secret: `Url` and `SECRET`. No message repeats a password of theirs."""

import re
from typing import Annotated, Any
from urllib.parse import quote, urlsplit

from pydantic import AfterValidator, ValidationError, ValidatorFunctionWrapHandler, WrapValidator
from pydantic_core import PydanticCustomError

from k8sfromscratch.provisioning.plan import HIDDEN, hide_secrets

SECRET_ERROR = "secret"
"""The type of pydantic's errors whose input must not be shown."""
ESCAPE_ADVICE = "write special characters of a password as %XX"
_ESCAPE = "%[0-9A-Fa-f]{2}"
_ALLOWED = "!$&()*+,;=:@"
"""Go's parser accepts these characters in a URL's credentials, besides letters, digits, `-._~` and escapes. It also
accepts `'`, which would end the value in a file of variables.
"""


def check_url(text: str) -> str:
    """Returns a URL whose credentials Go's parser accepts. A text without `://` stays as it is. Raises ValueError.

    Go's programs silently connect without a proxy if they cannot parse its URL.
    """
    scheme, separator, rest = text.partition("://")
    if not separator or "@" not in rest:
        return text
    try:
        parts = urlsplit(text)
        credentials, at, _ = parts.netloc.rpartition("@")
        # If a password contains `/`, `?` or `#`, its beginning seems to be a port.
        is_valid = at or (parts.port != 0 and not parts.netloc.endswith(":"))
    except ValueError:
        is_valid = False
    if not is_valid or not text.isprintable() or " " in credentials:
        raise ValueError(f"this is not a valid URL: {ESCAPE_ADVICE}")
    has_escapes = bool(re.search(_ESCAPE, credentials))
    if has_escapes and "%" in re.sub(_ESCAPE, "", credentials):
        raise ValueError("the password contains % both alone and in an escape: write each % of the password as %25")
    escaped = quote(credentials, _ALLOWED + "%" * has_escapes)
    return f"{scheme}://{escaped}{rest.removeprefix(credentials)}"


def hide_password(value: str) -> str:
    """Returns the value of a field for a message. It also finds the password in an invalid URL."""
    return hide_secrets(re.sub(r"(?s)^([^@]*?://|(?=.*:.*@)).*@", rf"\1{HIDDEN}@", value))


def _hide_input(value: Any, validate: ValidatorFunctionWrapHandler) -> Any:
    try:
        return validate(value)
    except ValidationError as error:
        raise PydanticCustomError(SECRET_ERROR, "{message}", {"message": error.errors()[0]["msg"]}) from None


URL = AfterValidator(check_url)
Url = Annotated[str, URL]
"""A URL, or in some fields a path. Each field checks its schemes."""
SECRET = WrapValidator(_hide_input)
"""Marks a field whose value may be a secret, also by mistake."""
