"""Authenticates bearer tokens that the apiserver compares with stored secrets.

--token-auth-file contains one static token in each line:

    token,user,uid,"group1,group2"

New nodes join the cluster with a bootstrap token. Its two parts are an ID and a secret:

    token    07401b.f395accd246ae52d
    stored   in the Secret kube-system/bootstrap-token-07401b
    user     system:bootstrap:07401b, in the group system:bootstrappers
"""

import base64
import binascii
import csv
import hmac
import re
from collections.abc import Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

from k8sfromscratch.api.objects import is_deleting
from k8sfromscratch.api.registry import SECRETS
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.components.apiserver.identity.tokens import InvalidToken
from k8sfromscratch.core.apiserver.authz.types import UserInfo
from k8sfromscratch.core.view import View

BOOTSTRAP_TYPE = "bootstrap.kubernetes.io/token"
BOOTSTRAP_GROUP = "system:bootstrappers"

_BOOTSTRAP_TOKEN = re.compile(r"([a-z0-9]{6})\.([a-z0-9]{16})")
_BOOTSTRAP_EXTRA_GROUP = re.compile(r"system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]")


class TokenFileError(Exception):
    """--token-auth-file is invalid. The message contains the file and the line."""


def read_token_file(path: str) -> Mapping[str, UserInfo]:
    """Reads --token-auth-file and returns the user of each token. Raises TokenFileError."""
    try:
        text = Path(path).read_text()
    except (OSError, UnicodeDecodeError) as error:
        raise TokenFileError(f"{path} cannot be read: {error}") from error
    users: dict[str, UserInfo] = {}
    for number, fields in enumerate(csv.reader(text.splitlines(), skipinitialspace=True), 1):
        if not fields or fields[0].startswith("#"):
            continue
        if len(fields) < 3:
            raise TokenFileError(f"{path}:{number}: at least 3 columns are required: token, user name, user uid")
        token, user, uid = (field.strip() for field in fields[:3])
        if not token or not user:
            raise TokenFileError(f"{path}:{number}: token and user name must not be empty")
        groups = tuple(group.strip() for group in fields[3].split(",") if group.strip()) if len(fields) > 3 else ()
        users[token] = UserInfo(user, (*groups, "system:authenticated"), uid)
    return users


def authenticate_bootstrap_token(token: str, view: View, now: datetime) -> UserInfo | None:
    """Returns the user of a bootstrap token, or None if no such bootstrap token exists.

    Raises InvalidToken if the token exists, but its secret is wrong or its use is not allowed.
    """
    match = _BOOTSTRAP_TOKEN.fullmatch(token)
    if match is None:
        return None
    identity, secret_part = match.groups()
    secret = view.get(SECRETS, f"bootstrap-token-{identity}", "kube-system")
    if secret is None or secret.get("type") != BOOTSTRAP_TYPE or is_deleting(secret):
        return None
    data = _decode_data(secret)
    if (
        not hmac.compare_digest(data.get("token-secret", "").encode(), secret_part.encode())
        or data.get("token-id") != identity
    ):
        raise InvalidToken("the secret part of the bootstrap token is wrong")
    expiration = data.get("expiration")
    if expiration and _has_passed(expiration, now):
        raise InvalidToken("the bootstrap token has expired")
    if data.get("usage-bootstrap-authentication") != "true":
        raise InvalidToken("the bootstrap token is not enabled for authentication")
    groups = [group.strip() for group in data.get("auth-extra-groups", "").split(",") if group.strip()]
    for group in groups:
        if not _BOOTSTRAP_EXTRA_GROUP.fullmatch(group):
            raise InvalidToken(f"auth-extra-groups of the bootstrap token has an invalid group: {group}")
    return UserInfo(f"system:bootstrap:{identity}", (BOOTSTRAP_GROUP, *groups, "system:authenticated"))


def _has_passed(expiration: str, now: datetime) -> bool:
    try:
        return parse_time(expiration) <= now
    except (ValueError, TypeError) as error:
        raise InvalidToken(f"the expiration of the bootstrap token is not a valid time: {expiration}") from error


def _decode_data(secret: Mapping[str, Any]) -> dict[str, str]:
    decoded = {}
    for key, value in (secret.get("data") or {}).items():
        try:
            decoded[key] = base64.b64decode(value or "", validate=True).decode()
        except (binascii.Error, UnicodeDecodeError) as error:
            raise InvalidToken(f"the bootstrap token's field {key} cannot be decoded") from error
    return decoded
