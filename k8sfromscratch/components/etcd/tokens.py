"""Simple authentication tokens (etcd's `--auth-token simple`).

A client that sends its password to one member gets a token for all members: the member creates it and distributes it in
a log entry. Each member keeps the tokens in memory with its own expiry times. After a restart, clients must
authenticate again, which is upstream's behavior.

A token becomes invalid if its user is deleted or changes the password. All tokens become invalid if authentication is
disabled.
"""

import string
from dataclasses import dataclass

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.decisions.auth import AuthStore
from k8sfromscratch.components.etcd.mvcc.auth_errors import InvalidAuthToken

LETTERS = 16
"""The length of a token, which is 91 random bits."""
TOKENS_MAX = 100_000
"""The number of tokens in memory. A new token replaces the one that was unused for the longest time."""


@dataclass(slots=True)
class _Token:
    username: str
    password_hash: bytes
    expires_at: float


class Tokens:
    """The valid tokens.

    invariant: the dict is sorted by `expires_at`, because a used token moves to the end
    """

    def __init__(self, env: Env, ttl_s: float) -> None:
        self._env, self._ttl_s = env, ttl_s
        self._tokens: dict[str, _Token] = {}

    def draw(self) -> str:
        return "".join(self._env.rng.choice(string.ascii_letters) for _ in range(LETTERS))

    def give(self, text: str, username: str, auth: AuthStore) -> None:
        """Stores a token of this user."""
        now = self._env.clock.monotonic()
        while self._tokens:
            oldest = next(iter(self._tokens))
            if len(self._tokens) < TOKENS_MAX and self._tokens[oldest].expires_at > now:
                break
            del self._tokens[oldest]
        self._tokens[text] = _Token(username, auth.user(username).password_hash, now + self._ttl_s)

    def user(self, text: str, auth: AuthStore) -> str:
        """Returns the token's user and restarts its expiry time. Raises InvalidAuthToken."""
        token = self._tokens.pop(text, None)
        now = self._env.clock.monotonic()
        if token is None or token.expires_at <= now:
            raise InvalidAuthToken
        user = auth.users.get(token.username)
        if user is None or user.password_hash != token.password_hash:
            raise InvalidAuthToken
        token.expires_at = now + self._ttl_s
        self._tokens[text] = token
        return token.username

    def clear(self) -> None:
        self._tokens.clear()

    def __len__(self) -> int:
        return len(self._tokens)
