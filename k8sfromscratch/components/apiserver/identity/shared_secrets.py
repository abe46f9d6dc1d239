"""Authenticates bearer tokens that the apiserver compares with stored secrets.

--token-auth-file contains one static token in each line:

    token,user,uid,"group1,group2"

New nodes join the cluster with a bootstrap token. Its two parts are an ID and a secret:

    token    07401b.f395accd246ae52d
    stored   in the Secret kube-system/bootstrap-token-07401b
    user     system:bootstrap:07401b, in the group system:bootstrappers
"""

import csv
import hmac
import re
from collections.abc import Mapping
from datetime import datetime
from pathlib import Path

from k8sfromscratch.api.objects import is_deleting
from k8sfromscratch.api.registry import SECRETS
from k8sfromscratch.components.apiserver.identity.tokens import InvalidToken
from k8sfromscratch.core import bootstrap_tokens
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.view import View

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


def is_bootstrap_token(token: str) -> bool:
    """Returns whether the token has the form of a bootstrap token."""
    return _BOOTSTRAP_TOKEN.fullmatch(token) is not None


def authenticate_bootstrap_token(token: str, view: View, now: datetime) -> UserInfo | None:
    """Returns the user of a bootstrap token, or None if no such bootstrap token exists.

    Raises InvalidToken if the token exists, but its secret is wrong or its use is not allowed.
    """
    match = _BOOTSTRAP_TOKEN.fullmatch(token)
    if match is None:
        return None
    identity, secret_part = match.groups()
    secret = view.get(SECRETS, bootstrap_tokens.PREFIX + identity, bootstrap_tokens.NAMESPACE)
    if secret is None or secret.get("type") != bootstrap_tokens.SECRET_TYPE or is_deleting(secret):
        return None
    data = bootstrap_tokens.read_fields(secret)
    if (
        not hmac.compare_digest(data.get("token-secret", "").encode(), secret_part.encode())
        or data.get("token-id") != identity
    ):
        raise InvalidToken("the secret part of the bootstrap token is wrong")
    if bootstrap_tokens.find_remaining_s(data, now) == 0:
        raise InvalidToken("the bootstrap token has expired, or its expiration is not a valid time")
    if data.get("usage-bootstrap-authentication") != "true":
        raise InvalidToken("the bootstrap token is not enabled for authentication")
    groups = [group.strip() for group in data.get("auth-extra-groups", "").split(",") if group.strip()]
    for group in groups:
        if not _BOOTSTRAP_EXTRA_GROUP.fullmatch(group):
            raise InvalidToken(f"auth-extra-groups of the bootstrap token has an invalid group: {group}")
    return UserInfo(f"system:bootstrap:{identity}", (BOOTSTRAP_GROUP, *groups, "system:authenticated"))
