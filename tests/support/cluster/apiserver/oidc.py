"""Helpers that several tests share. Subject: apiserver, oidc."""

import asyncio
import base64
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import jwt
import orjson
import pytest

from k8sfromscratch.api.errors import Unauthorized
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.identity import security, security_flags
from k8sfromscratch.components.apiserver.identity.authentication import Authenticator
from k8sfromscratch.components.apiserver.identity.token_keys import SigningKey, jwks
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.fakes.tls_server import tls_server
from tests.support.fakes.views import MemoryView


class Clock:
    """A clock that the test sets."""

    def __init__(self) -> None:
        self.moment = datetime(2026, 1, 1, tzinfo=UTC)

    def now(self) -> datetime:
        return self.moment

    def monotonic(self) -> float:
        return self.moment.timestamp()

    def boottime(self) -> float:
        return self.monotonic()


class IssuerServer:
    def __init__(self, clock: Clock, folder: Path) -> None:
        self.clock, self.ca_file, self.url = clock, folder / "issuer-ca.pem", ""
        self.key = SigningKey.of(pki.make_key())
        self.paths: list[str] = []

    async def handle(self, request: Request) -> Response:
        self.paths.append(request.path)
        if request.path == "/.well-known/openid-configuration":
            return Response(200, orjson.dumps({"issuer": self.url, "jwks_uri": f"{self.url}/keys"}))
        return Response(200, orjson.dumps(jwks([self.key.public])))

    def token(self, **claims: Any) -> str:
        body = {
            "iss": self.url,
            "aud": "kubernetes",
            "sub": "ann",
            "exp": int((self.clock.moment + timedelta(hours=1)).timestamp()),
            **claims,
        }
        algorithm, kid = self.key.public.algorithm, self.key.public.kid
        return jwt.encode(body, self.key.key, algorithm=algorithm, headers={"kid": kid})


@asynccontextmanager
async def issuing(folder: Path) -> AsyncIterator[IssuerServer]:
    issuer = IssuerServer(Clock(), folder)
    async with tls_server(issuer.handle, folder / "issuer") as server:
        issuer.url = server.url
        issuer.ca_file.write_bytes(base64.b64decode(server.ca_bundle))
        yield issuer


def guarded(issuer: IssuerServer, **flags: Any) -> security.Security:
    settings = ApiServerFlags(etcd_servers=["http://127.0.0.1:1"], **flags)
    return security_flags.from_flags(settings, Env(clock=issuer.clock), address="127.0.0.1:6443")


def by_flags(issuer: IssuerServer, **flags: Any) -> Authenticator:
    own = {
        "oidc_issuer_url": issuer.url,
        "oidc_client_id": "kubernetes",
        "oidc_ca_file": str(issuer.ca_file),
        "oidc_signing_algs": ["ES256"],
    }
    return guarded(issuer, **{**own, **flags}).authenticator


async def user(authenticator: Authenticator, token: str = "", path: str = "/api") -> UserInfo:
    headers = {"authorization": f"Bearer {token}"} if token else {}
    return await authenticator.authenticate(Request("GET", path, headers=headers), MemoryView())


def run(story: Callable[[IssuerServer], Awaitable[None]], folder: Path) -> None:
    async def main() -> None:
        async with asyncio.timeout(60), issuing(folder) as issuer:
            await story(issuer)

    asyncio.run(main())


def test_flags_name_the_issuer_and_its_claims(tmp_path: Path) -> None:
    async def story(issuer: IssuerServer) -> None:
        token = issuer.token(groups=["dev"], hd="example.com")
        found = await user(by_flags(issuer), token)
        assert (found.name, found.groups) == (f"{issuer.url}#ann", ("system:authenticated",))
        named = {"oidc_username_prefix": "-", "oidc_groups_claim": "groups", "oidc_groups_prefix": "oidc:"}
        found = await user(by_flags(issuer, **named, oidc_required_claim=["hd=example.com"]), token)
        assert (found.name, found.groups) == ("ann", ("oidc:dev", "system:authenticated"))
        with pytest.raises(Unauthorized):
            await user(by_flags(issuer, oidc_required_claim=["hd=example.org"]), token)

    run(story, tmp_path)
