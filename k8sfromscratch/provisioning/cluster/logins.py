"""The passwords of the cluster's registry and of Prometheus, in the forms that servers and clients read.

The passwords are random keys of the `pki` directory, so backups and the masters' copies contain them.
"""

import base64
import hashlib
import json
from dataclasses import dataclass, field

import bcrypt

USER = "admin"
_COST = 4
"""bcrypt's lowest cost. The registry computes the hash for each request, and a random password needs no slow hash."""


@dataclass(frozen=True)
class Login:
    password: str = field(repr=False)

    def hash_password(self) -> str:
        """Returns a hash of bcrypt. Its salt depends only on the password, so that a second deployment changes nothing."""
        salt = hashlib.sha256(f"salt:{self.password}".encode()).hexdigest()[:21] + "."  # the last 4 bits must be 0
        return bcrypt.hashpw(self.password.encode(), f"$2b${_COST:02}${salt}".encode()).decode()

    def add_to_docker_config(self, text: str, address: str) -> str:
        """Returns the text of Docker's config.json with this login for a registry. Other entries stay.

        Raises ValueError if a text that is not empty is no such file.
        """
        entry = {"auth": base64.b64encode(f"{USER}:{self.password}".encode()).decode()}
        config = json.loads(text) if text.strip() else {}
        if not isinstance(config, dict) or not isinstance(auths := config.get("auths") or {}, dict):
            raise ValueError("it is not a configuration of Docker")
        if auths.get(address) == entry:
            return text
        return json.dumps(config | {"auths": auths | {address: entry}}, indent=2) + "\n"
