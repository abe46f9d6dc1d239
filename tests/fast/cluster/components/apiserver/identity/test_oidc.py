"""Tests users that sign in with an OIDC issuer. The issuer is a real server on loopback."""

import asyncio
from datetime import timedelta
from pathlib import Path
from typing import Any

import jwt
import orjson
import pytest
import yaml

from k8sfromscratch.api.errors import Unauthorized
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.app import build_options
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.identity import oidc, security_flags
from k8sfromscratch.components.apiserver.identity.token_keys import SigningKey
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import ANONYMOUS, LOOPBACK
from tests.support.cluster.apiserver.oidc import (
    IssuerServer,
    by_flags,
    guarded,
    run,
    test_flags_name_the_issuer_and_its_claims,
    user,
)

__all__ = ["test_flags_name_the_issuer_and_its_claims"]


def test_invalid_tokens_are_rejected(tmp_path: Path) -> None:
    async def story(issuer: IssuerServer) -> None:
        authenticator = by_flags(issuer)
        past = int((issuer.clock.moment - timedelta(seconds=1)).timestamp())
        future = int((issuer.clock.moment + timedelta(hours=1)).timestamp())
        stranger = SigningKey.of(pki.make_key())
        forged = jwt.encode(
            {"iss": issuer.url, "aud": "kubernetes", "sub": "ann", "exp": future}, stranger.key, "ES256"
        )
        unsigned = jwt.encode({"iss": issuer.url, "aud": "kubernetes", "sub": "ann", "exp": future}, None, "none")
        tokens = [issuer.token(aud="other"), issuer.token(exp=past), issuer.token(exp=None), issuer.token(nbf=future)]
        tokens += [issuer.token(aud=audience) for audience in (1, {"kubernetes": 1}, [["kubernetes"]])]
        for token in (*tokens, issuer.token(iss="https://other.example.com"), forged, unsigned):
            with pytest.raises(Unauthorized):
                await user(authenticator, token)
        assert (await user(authenticator, issuer.token(nbf=None))).name.endswith("#ann")

    run(story, tmp_path)


def test_a_token_is_accepted_until_it_expires(tmp_path: Path) -> None:
    async def story(issuer: IssuerServer) -> None:
        authenticator, token = by_flags(issuer), issuer.token()
        for _ in range(3):
            await user(authenticator, token)
        assert issuer.paths == ["/.well-known/openid-configuration", "/keys"]
        issuer.clock.moment += timedelta(hours=1)
        with pytest.raises(Unauthorized):
            await user(authenticator, token)

    run(story, tmp_path)


def test_new_keys_of_the_issuer_are_used(tmp_path: Path) -> None:
    async def story(issuer: IssuerServer) -> None:
        authenticator = by_flags(issuer)
        await user(authenticator, issuer.token())
        issuer.clock.moment += timedelta(minutes=1)
        issuer.key = SigningKey.of(pki.make_key())
        tokens = [issuer.token(sub=name) for name in ("ann", "bob", "eve")]
        found = await asyncio.gather(*(user(authenticator, token) for token in tokens))
        assert [each.name.partition("#")[2] for each in found] == ["ann", "bob", "eve"]
        assert issuer.paths.count("/keys") == 2

    run(story, tmp_path)


def test_the_issuer_can_start_after_the_apiserver(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def story(issuer: IssuerServer) -> None:
        authenticator, url = by_flags(issuer), issuer.url
        token, issuer.url = issuer.token(), "https://not-ready.example.com"
        with pytest.raises(Unauthorized):
            await user(authenticator, token)
        issuer.url = url
        issuer.clock.moment += timedelta(seconds=oidc._REFRESH_EVERY_S)
        assert (await user(authenticator, token)).name.endswith("#ann")

    run(story, tmp_path)


def configuration(issuer: IssuerServer, **more: Any) -> str:
    authority = issuer.ca_file.read_text()
    described = {"url": issuer.url, "audiences": ["kubernetes"], "certificateAuthority": authority}
    mappings = {"username": {"expression": "'file:' + claims.sub"}}
    return yaml.safe_dump(
        {
            "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "AuthenticationConfiguration",
            "jwt": [{"issuer": described, "claimMappings": mappings}],
            **more,
        }
    )


def test_a_file_configures_issuers_and_anonymous_paths(tmp_path: Path) -> None:
    async def story(issuer: IssuerServer) -> None:
        file = tmp_path / "authentication.yaml"
        file.write_text(configuration(issuer, anonymous={"enabled": True, "conditions": [{"path": "/livez"}]}))
        guard = guarded(issuer, authentication_config=str(file))
        assert (await user(guard.authenticator, issuer.token())).name == "file:ann"
        assert await user(guard.authenticator, path="/livez") == ANONYMOUS
        with pytest.raises(Unauthorized):
            await user(guard.authenticator)
        assert guard.authentication_file is not None
        guard.authentication_file.apply(configuration(issuer).replace("file:", "new:").encode())
        assert (await user(guard.authenticator, issuer.token())).name == "new:ann"
        assert await user(guard.authenticator) == ANONYMOUS

    run(story, tmp_path)


def test_an_invalid_configuration_prevents_the_start(tmp_path: Path) -> None:
    async def story(issuer: IssuerServer) -> None:
        file = tmp_path / "authentication.yaml"
        file.write_text(configuration(issuer, surprise=1))
        with pytest.raises(StartError, match='--authentication-config: unknown field "surprise"'):
            guarded(issuer, authentication_config=str(file))
        with pytest.raises(StartError, match="--oidc-signing-algs"):
            by_flags(issuer, oidc_signing_algs=["HS256"])
        with pytest.raises(ValueError, match="cannot be specified together"):
            by_flags(issuer, authentication_config=str(file))

    run(story, tmp_path)


def test_requests_and_token_reviews_through_the_server(tmp_path: Path) -> None:
    async def story(issuer: IssuerServer) -> None:
        settings = {"oidc_issuer_url": issuer.url, "oidc_client_id": "kubernetes", "oidc_ca_file": str(issuer.ca_file)}
        flags = ApiServerFlags(
            etcd_servers=["http://127.0.0.1:1"], oidc_signing_algs=["ES256"], authorization_mode=["RBAC"], **settings
        )
        env = Env(clock=issuer.clock)
        guard = security_flags.from_flags(flags, env, address="127.0.0.1:6443")
        storage = LocalStorage.memory(env)
        server = ApiServer(storage, env, build_options(flags, env, guard))
        await server.start()
        try:
            token, name = issuer.token(), f"{issuer.url}#ann"

            async def review(kind: str, plural: str, spec: Any, **how: Any) -> Any:
                body = orjson.dumps({"apiVersion": "authentication.k8s.io/v1", "kind": kind, "spec": spec})
                path = f"/apis/authentication.k8s.io/v1/{plural}"
                answer = await server.handle(Request("POST", path, body=body, **how))
                assert isinstance(answer, Response) and answer.status == 201, answer
                assert isinstance(answer.body, bytes)
                return orjson.loads(answer.body)["status"]

            own = await review(
                "SelfSubjectReview", "selfsubjectreviews", {}, headers={"authorization": f"Bearer {token}"}
            )
            assert own["userInfo"] == {"username": name, "groups": ["system:authenticated"]}
            for given, is_known in ((token, True), (issuer.token(aud="other"), False)):
                found = await review("TokenReview", "tokenreviews", {"token": given}, direct_user=LOOPBACK)
                assert found.get("authenticated", False) is is_known
                assert found["user"].get("username") == (name if is_known else None)
        finally:
            await server.stop()
            await storage.close()

    run(story, tmp_path)
