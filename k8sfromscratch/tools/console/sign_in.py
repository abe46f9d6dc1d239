"""Gives the browser that `kfs console` opens, and no other program, a token for the kubeconfig's credentials.

    http://127.0.0.1:40123/#key=K    the address contains a key that works once. Browsers do not send the part after #.
    POST /console/session  K         the page exchanges the key for the session's token, and keeps it in its tab
    Authorization: Bearer T          the gateway replaces the session's token by the kubeconfig's credentials

Each key gives another token, so that a user can end the session of one window.

The token is not a cookie, because browsers send cookies of 127.0.0.1 to all its ports, and also for requests of other
websites.
"""

import hmac
import secrets


class SignIn:
    def __init__(self) -> None:
        self._tokens: set[str] = set()
        self.key = secrets.token_urlsafe(32)

    def exchange(self, key: str) -> str | None:
        """Returns the token of a new session if the key is valid, and replaces the key. Returns None for any other key."""
        if not hmac.compare_digest(key.encode(), self.key.encode()):
            return None
        self.key = secrets.token_urlsafe(32)
        token = secrets.token_urlsafe(32)
        self._tokens.add(token)
        return token

    def is_session(self, token: str) -> bool:
        return any(hmac.compare_digest(token.encode(), known.encode()) for known in self._tokens)

    def end(self, token: str) -> None:
        self._tokens.discard(token)
