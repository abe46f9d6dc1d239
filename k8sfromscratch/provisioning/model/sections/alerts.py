"""The setting `alerts`: the receivers of the cluster's alerts. Their URLs usually contain a token, so no message repeats one.

The webhook and the heartbeat use `http_proxy` and `https_proxy`. Mail uses TLS on port 465, and STARTTLS on all others.
The two Alertmanagers agree which of them sends a message, and both send it if the network separates them. Their pods
keep up to two days of metrics. If a lab shares the disk of its host, the alerts about space also wait until less than 2
GiB are free.
"""

import os
import re
import ssl
from typing import Annotated, Any, Self
from urllib.parse import urlsplit

from pydantic import AfterValidator, BeforeValidator, Field, model_validator
from pydantic_core import PydanticCustomError

from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.model.sections.credentials import SECRET, SECRET_ERROR, check_url
from k8sfromscratch.provisioning.model.sections.section import FROM_COMMAS, LocalPath, Section
from k8sfromscratch.provisioning.paths import resolve_path


def _check_http_url(text: str) -> str:
    try:
        parts = urlsplit(text)
        has_host = re.fullmatch(r"[-\w.:]+", parts.hostname or "") and parts.port != 0
        is_escaped = not re.search(r"\s|%(?![0-9A-Fa-f]{2})", check_url(text))
        is_valid = bool(parts.scheme in ("http", "https") and has_host and is_escaped)
    except ValueError:
        is_valid = False
    if not is_valid or not text.isprintable():
        raise ValueError("a URL such as https://example.org/hook is needed, or an existing file that contains one")
    return check_url(text)


def read_secret(path: str) -> str:
    """Returns the only line of a file. Raises ValueError."""
    try:
        lines = sops.read_text(path).strip("\n").split("\n")
    except OSError as error:
        raise ValueError(f"the file cannot be read ({error.strerror})") from None
    if len(lines) > 1 or not lines[0]:
        raise ValueError("the file must have exactly one line")
    return lines[0]


def read_url(source: str) -> str:
    """Returns the URL of a valid `SecretUrl`. Raises ValueError."""
    return _check_http_url(read_secret(source).strip() if source.startswith("/") else source)


def _check_secret_url(text: str) -> str:
    if text and "://" not in text and os.path.isfile(path := resolve_path(text, allows_variables=True)):
        read_url(str(path))
        return str(path)
    return text and _check_http_url(text)


def _check_password_file(path: str) -> str:
    read_secret(absolute := str(resolve_path(path, allows_variables=True)))
    return absolute


def _check_authority(path: str) -> str:
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(path)
    except OSError:
        raise ValueError(f"{path} contains no certificate in the format PEM") from None
    return path


def _check_server(text: str) -> str:
    found = re.fullmatch(r"(?:[-\w.]+|\[[0-9A-Fa-f:]+\]):(\d{1,5})", text, re.ASCII)
    if not found or not 0 < int(found[1]) < 65536:
        raise ValueError("a host and a port are needed, such as smtp.example.org:587")
    return text


def _check_address(text: str) -> str:
    """Alertmanager would read braces as a template."""
    if not re.fullmatch(r"[-\w+=%]+(\.[-\w+=%]+)*@[-\w]+(\.[-\w]+)*", text, re.ASCII):
        raise ValueError("a mail address is needed, such as ops@example.org")
    return text


SecretUrl = Annotated[str, AfterValidator(_check_secret_url), SECRET]
"""A URL, or the absolute path of a file with one."""
Address = Annotated[str, AfterValidator(_check_address)]


class Mail(Section):
    """A mail server, and the recipients of the alerts."""

    server: Annotated[str, AfterValidator(_check_server), SECRET] = Field(description="HOST:PORT of the SMTP server")
    sender: Address = Field(description="address from which the alerts come")
    to: Annotated[list[Address], FROM_COMMAS] = Field(min_length=1, description="addresses of the recipients")
    user: str = Field("", description="name for the login; by default there is no login")
    password_file: Annotated[Annotated[str, AfterValidator(_check_password_file)] | None, SECRET] = Field(
        None, description="file with the password of `user`"
    )
    tls: bool = Field(True, description="false sends mail without encryption; port 465 always has TLS")

    @model_validator(mode="after")
    def _check_login(self) -> Self:
        if bool(self.user) != bool(self.password_file):
            raise ValueError("user and password_file belong together")
        if self.user and not self.tls:
            raise ValueError("a login needs `tls`, because others could read the password")
        return self


def _refuse_text(value: Any) -> Any:
    """pydantic's own error would repeat the text, which is probably a URL."""
    if isinstance(value, str):
        raise PydanticCustomError(SECRET_ERROR, "a section with fields is needed, and no single value")
    return value


ONLY_SECTION = BeforeValidator(_refuse_text)


class Alerts(Section):
    """The receivers of alerts."""

    webhook: SecretUrl = Field("", description="URL that receives Alertmanager's JSON, or a file with this URL")
    mail: Annotated[Mail | None, ONLY_SECTION] = Field(None, description="mail server and recipients")
    heartbeat: SecretUrl = Field(
        "", description="URL that is called each minute while the cluster works, or a file with this URL"
    )
    ca_file: Annotated[LocalPath, AfterValidator(_check_authority)] | None = Field(
        None, description="CA of the receivers, if it is not a public one"
    )

    @model_validator(mode="after")
    def _check_receiver(self) -> Self:
        if not self.webhook and not self.mail:
            raise ValueError("`webhook` or `mail` is needed")
        return self
