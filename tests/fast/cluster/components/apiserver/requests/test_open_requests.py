"""Watches and streams end when their credentials expire or are revoked, or when their users lose the right."""

import asyncio
import gzip
import logging
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any

import jwt
import orjson
import pytest
from cryptography.hazmat.primitives.serialization import Encoding

from k8sfromscratch.api.times import format_time
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.http.shared import Shared
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.aggregation.decisions.api_services import OWN_SERVICE
from k8sfromscratch.components.apiserver.decisions.authn.configuration import JwtAuthenticator
from k8sfromscratch.components.apiserver.identity import oidc
from k8sfromscratch.components.apiserver.identity.authentication import Authenticator
from k8sfromscratch.components.apiserver.identity.client_certificates import ClientCertificates
from k8sfromscratch.components.apiserver.identity.token_keys import SigningKey, jwks
from k8sfromscratch.components.apiserver.requests import info as request_info
from k8sfromscratch.components.apiserver.requests.front_proxy import FrontProxy
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.authenticators import CA, PROXY_CA, bootstrap_secret
from tests.support.cluster.apiserver.bytes_in_flight import Peer
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.cluster.component_base.http2_peer import Answer, Http2Peer
from tests.support.fakes.extension_server import GROUP, VERSION, MetricsServer, api_service
from tests.support.faults.virtual import run_virtual

DEFAULT = "/api/v1/namespaces/default"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
WATCH = f"{DEFAULT}/configmaps?watch=1"
EXEC = f"/apis/{GROUP}/{VERSION}/namespaces/default/pods/web/exec"
WEBSOCKET = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: a\r\nSec-WebSocket-Version: 13\r\n\r\n"
ISSUER = "https://login.example.com"
USERS = {"ann": UserInfo("ann", ("system:authenticated",)), "root": UserInfo("root", ("system:masters",))}
SOON_S = 25
"""A token's objects are cached for 10 s, a check follows within 5 s, and the connection is closed at the next one."""
EVERYTHING = {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}


class Scene:
    """An apiserver with all kinds of credentials. All users have all rights, by the binding `everyone`."""

    def __init__(self, api: Api, env: Env) -> None:
        self.api = api
        self.env = env
        self.shared = Shared(api.server.handle, 1_000_000)
        self.peers: list[Peer | Http2Peer] = []
        self.issuer_key: SigningKey | None = SigningKey.of(pki.make_key())
        authenticator = api.server.options.authenticator
        assert isinstance(authenticator, Authenticator)
        authenticator.certificates = ClientCertificates([CA.certificate], [PROXY_CA.certificate])
        authenticator.front_proxy = FrontProxy()
        authenticator.bootstrap_tokens = True
        authenticator.oidc = self.oidc = oidc.OidcAuthenticator(env.clock)
        self.authenticator = authenticator

    async def create(self, path: str, name: str, **fields: Any) -> None:
        await self.api.json("POST", path, {"metadata": {"name": name}, **fields}, status=201)
        await self.api.server.feed.caught_up()

    async def delete(self, path: str) -> None:
        await self.api.json("DELETE", path, status=200)

    async def grant(self, name: str, rule: dict[str, Any], *subjects: tuple[str, str]) -> None:
        await self.create(f"{RBAC}/clusterroles", name, rules=[rule])
        await self.bind(name, *subjects)

    async def bind(self, name: str, *subjects: tuple[str, str]) -> None:
        listed = [{"kind": kind, "name": subject} for kind, subject in subjects]
        await self.create(
            f"{RBAC}/clusterrolebindings", name, roleRef={"kind": "ClusterRole", "name": name}, subjects=listed
        )

    async def request_token(self, **spec: Any) -> str:
        body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": spec}
        answer = await self.api.json("POST", f"{DEFAULT}/serviceaccounts/default/token", body, status=201)
        return answer["status"]["token"]

    def issue_certificate(self, name: str, *groups: str, authority: pki.Authority = CA) -> bytes:
        spec = pki.Spec(name, groups, validity=timedelta(seconds=200))
        return pki.issue(spec, pki.make_key(), authority, self.env.clock.now()).public_bytes(Encoding.DER)

    def configure_issuer(self, audience: str = "kubernetes") -> None:
        issuer = {
            "url": ISSUER,
            "audiences": [audience],
            "certificateAuthority": pki.certificate_pem(CA.certificate).decode(),
        }
        mappings = {"username": {"claim": "sub", "prefix": "oidc:"}}
        self.oidc.configure([JwtAuthenticator.parse({"issuer": issuer, "claimMappings": mappings})])

    def sign_id_token(self) -> str:
        key = self.issuer_key
        assert key is not None
        claims = {"iss": ISSUER, "aud": "kubernetes", "sub": "ann", "exp": self.env.clock.now().timestamp() + 100}
        return jwt.encode(claims, key.key, algorithm=key.public.algorithm, headers={"kid": key.public.kid})

    async def answer_as_issuer(self, session: object, bundle: object, url: str) -> Any:
        if self.issuer_key is None:
            raise ConnectionRefusedError
        return {"issuer": ISSUER, "jwks_uri": f"{ISSUER}/keys", **jwks([self.issuer_key.public])}

    def connect(self, certificate: bytes | None = None, **options: int) -> Http2Peer:
        peer = Http2Peer(self.shared, **options)
        peer.connection.certificate = certificate
        self.peers.append(peer)
        return peer

    async def watch(
        self, token: str = "", *, peer: Http2Peer | None = None, path: str = WATCH, **headers: str
    ) -> Answer:
        """Opens a watch with HTTP/2."""
        peer = peer or self.connect()
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        if token:
            sent["authorization"] = f"Bearer {token}"
        answer = peer.answers[peer.request("GET", path, sent)]
        await asyncio.sleep(0.1)
        assert answer.statuses == [200], answer.body
        return answer

    async def send(self, token: str, path: str, rest: str = "\r\n", *, reads: bool = True) -> Peer:
        """Sends a request with HTTP/1.1."""
        peer = Peer(self.shared, f"GET {path} HTTP/1.1\r\nAuthorization: Bearer {token}\r\n{rest}", reads=reads)
        self.peers.append(peer)
        await asyncio.sleep(0.1)
        assert peer.sent.startswith((b"HTTP/1.1 200", b"HTTP/1.1 101")), peer.sent
        return peer

    async def start_command(self, token: str) -> Peer:
        service = {"namespace": OWN_SERVICE[0], "name": OWN_SERVICE[1]}
        registration = api_service("", 443, service=service, insecureSkipTLSVerify=True)
        await self.api.request("POST", "/apis/apiregistration.k8s.io/v1/apiservices", registration)
        await asyncio.sleep(1)
        return await self.send(token, EXEC, WEBSOCKET)


Play = Callable[[Callable[[Scene], Awaitable[None]]], None]


@pytest.fixture
def play(api_server: ServeApi, monkeypatch: pytest.MonkeyPatch) -> Play:
    """Runs a story. Afterwards, all clients leave, and the apiserver must have forgotten their requests."""

    async def main(env: Env, story: Callable[[Scene], Awaitable[None]]) -> None:
        async with api_server(env, tokens=USERS, extensions={f"{VERSION}.{GROUP}": MetricsServer().handle}) as api:
            scene = Scene(api, env)
            monkeypatch.setattr(oidc, "_get_json", scene.answer_as_issuer)
            await scene.create(f"{DEFAULT}/serviceaccounts", "default")
            await scene.grant("everyone", EVERYTHING, ("Group", "system:authenticated"), ("User", "system:anonymous"))
            await story(scene)
            for peer in scene.peers:
                peer.connection.connection_lost(None)
                if (upgraded := getattr(peer, "protocol", None)) is not None:
                    upgraded.connection_lost(None)
            await asyncio.sleep(10)
            assert not api.server.handler.open_requests._groups

    return lambda story: run_virtual(lambda env: main(env, story))


async def assert_stays(answer: Answer, time_s: float = SOON_S) -> None:
    await asyncio.sleep(time_s)
    assert not answer.has_ended and answer.reset is None


async def assert_ends(answer: Answer, time_s: float = SOON_S) -> None:
    await asyncio.sleep(time_s)
    assert answer.has_ended and answer.reset is None


BOUND = {
    "Pod": (f"{DEFAULT}/pods", {"spec": {"containers": [{"name": "app", "image": "app"}]}}),
    "Secret": (f"{DEFAULT}/secrets", {}),
    "Node": ("/api/v1/nodes", {}),
}


def test_a_watch_ends_with_the_object_of_its_token(play: Play) -> None:
    async def story(scene: Scene) -> None:
        peer = scene.connect()
        unbound = await scene.watch(await scene.request_token(), peer=peer)
        for kind, (path, fields) in BOUND.items():
            await scene.create(path, "bound", **fields)
            token = await scene.request_token(boundObjectRef={"apiVersion": "v1", "kind": kind, "name": "bound"})
            watch = await scene.watch(token, peer=peer)
            await assert_stays(watch)
            await scene.delete(f"{path}/bound")
            await assert_ends(watch)
        await assert_stays(unbound)
        await scene.delete(f"{DEFAULT}/serviceaccounts/default")
        await scene.create(f"{DEFAULT}/serviceaccounts", "default")
        await assert_ends(unbound)
        assert not peer.aborted and not peer.goaways

    play(story)


def test_a_watch_ends_normally_when_its_token_expires(play: Play, caplog: pytest.LogCaptureFixture) -> None:
    async def story(scene: Scene) -> None:
        token = await scene.request_token(expirationSeconds=600)
        options = "&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
        compressed = await scene.watch(token, path=WATCH + options, accept_encoding="gzip")
        plain = await scene.send(token, WATCH)
        websocket = await scene.send(token, WATCH, WEBSOCKET)
        await assert_stays(compressed, 650)  # the clocks of the masters may differ by a minute
        await assert_ends(compressed)
        assert orjson.loads(gzip.decompress(compressed.body).splitlines()[-1])["type"] == "BOOKMARK"
        assert plain.sent.endswith(b"0\r\n\r\n") and not plain.aborted and not plain.closed
        assert websocket.sent.endswith(b"\x88\x02\x03\xe8") and not websocket.aborted
        assert "ending" in caplog.text and token not in caplog.text

    caplog.set_level(logging.DEBUG, "k8sfromscratch.components.apiserver")
    play(story)


def test_a_client_that_does_not_read_loses_only_its_watch(play: Play) -> None:
    async def story(scene: Scene) -> None:
        await scene.create(f"{DEFAULT}/configmaps", "large", data={"a": "x" * 10_000})
        token = await scene.request_token()
        peer = scene.connect(window_bytes=100)
        stalled = await scene.watch(token, peer=peer)
        other = await scene.watch("ann", peer=peer)
        plain = await scene.send(token, WATCH, reads=False)
        await scene.delete(f"{DEFAULT}/serviceaccounts/default")
        await assert_stays(other)
        assert stalled.reset is not None and plain.aborted and not peer.aborted

    play(story)


def test_a_watch_ends_when_its_certificate_expires(play: Play) -> None:
    async def story(scene: Scene) -> None:
        peer = scene.connect(scene.issue_certificate("bob"))
        watch = await scene.watch("root", peer=peer)  # the certificate has priority over the token
        proxy = scene.connect(scene.issue_certificate("front", authority=PROXY_CA))
        proxied = await scene.watch(peer=proxy, x_remote_user="bob")
        with_token = await scene.watch("root", peer=proxy)
        counted = next(scene.authenticator.certificates.expirations.collect()).samples
        await assert_stays(watch, 190)
        await assert_stays(proxied, 0)
        await assert_ends(watch)
        await assert_ends(proxied, 0)
        assert next(scene.authenticator.certificates.expirations.collect()).samples == counted
        await assert_stays(await scene.watch("root", peer=peer))
        await assert_stays(with_token, 0)

    play(story)


def test_a_revoked_node_loses_its_watches_and_uploads_at_once(play: Play) -> None:
    async def story(scene: Scene) -> None:
        peer = scene.connect(scene.issue_certificate("system:node:gone", "system:nodes"))
        watch = await scene.watch("root", peer=peer)
        upload = peer.answers[peer.request("POST", f"{DEFAULT}/configmaps", {"content-length": "50000"}, end=False)]
        await assert_stays(watch, 2)
        entries = {"gone": format_time(scene.env.clock.now())}
        await scene.create("/api/v1/namespaces/kube-system/configmaps", "revoked-nodes", data=entries)
        await asyncio.sleep(1.1)
        assert watch.reset is not None and upload.reset is not None

    play(story)


def test_a_revoked_user_loses_its_watches_at_once_and_components_cannot_be_revoked(play: Play) -> None:
    async def story(scene: Scene) -> None:
        names = ("bob@example.org", "bob_at_example.org", "kubernetes-super-admin")
        peers = [scene.connect(scene.issue_certificate(name, "system:masters")) for name in names]
        watches = [await scene.watch(peer=peer) for peer in peers]
        entries = dict.fromkeys(names[1:], "all")
        await scene.create("/api/v1/namespaces/kube-system/configmaps", "revoked-users", data=entries)
        await asyncio.sleep(1.1)
        assert [watch.reset is not None for watch in watches] == [True, False, False]
        peer = scene.connect(scene.issue_certificate(names[0], "system:masters"))
        answer = peer.answers[peer.request("GET", f"{DEFAULT}/configmaps", {})]
        await asyncio.sleep(0.1)
        assert answer.statuses == [401]

    play(story)


@pytest.mark.parametrize("cause", ["deletion", "expiry"])
def test_a_watch_ends_with_its_bootstrap_token(play: Play, cause: str) -> None:
    async def story(scene: Scene) -> None:
        secrets = "/api/v1/namespaces/kube-system/secrets"
        secret = bootstrap_secret(expiration=format_time(scene.env.clock.now() + timedelta(seconds=100)))
        await scene.create(secrets, secret["metadata"]["name"], type=secret["type"], data=secret["data"])
        watch = await scene.watch("07401b.f395accd246ae52d")
        await assert_stays(watch)
        if cause == "deletion":
            await scene.delete(f"{secrets}/bootstrap-token-07401b")
        await assert_ends(watch, SOON_S if cause == "deletion" else 85)

    play(story)


def test_a_watch_outlives_an_outage_of_its_issuer_but_not_its_id_token(play: Play) -> None:
    async def story(scene: Scene) -> None:
        scene.configure_issuer()
        watch = await scene.watch(scene.sign_id_token())
        scene.issuer_key = None
        scene.configure_issuer()  # forgets the keys
        await assert_stays(watch, 95)
        await assert_ends(watch)

    play(story)


def test_a_watch_ends_when_the_key_the_audience_or_the_issuer_of_its_token_is_removed(play: Play) -> None:
    async def story(scene: Scene) -> None:
        scene.configure_issuer()
        old = await scene.watch(scene.sign_id_token())
        await assert_stays(old)
        scene.issuer_key = SigningKey.of(pki.make_key())
        new = await scene.watch(scene.sign_id_token())
        await assert_ends(old)
        await assert_stays(new, 0)
        scene.configure_issuer("other")
        await assert_ends(new)
        scene.configure_issuer()
        last = await scene.watch(scene.sign_id_token())
        scene.oidc.configure([])
        await assert_ends(last)

    play(story)


def test_an_anonymous_watch_ends_when_its_path_needs_credentials(play: Play) -> None:
    async def story(scene: Scene) -> None:
        stays = await scene.watch(path=f"{DEFAULT}/services?watch=1")
        ends = await scene.watch()
        scene.authenticator.anonymous_paths = frozenset({f"{DEFAULT}/services"})
        await assert_ends(ends)
        await assert_stays(stays, 0)

    play(story)


def test_a_watch_ends_when_its_user_loses_the_right(play: Play) -> None:
    async def story(scene: Scene) -> None:
        await scene.grant("services", EVERYTHING | {"resources": ["services"]}, ("User", "ann"))
        await scene.grant("bob", EVERYTHING, ("User", "bob"))
        stays = await scene.watch("ann", path=f"{DEFAULT}/services?watch=1")
        own = await scene.watch("ann")
        as_bob = await scene.watch("ann", impersonate_user="bob")
        as_ann = await scene.watch("root", impersonate_user="ann")
        await assert_stays(as_bob)
        await scene.delete(f"{RBAC}/clusterrolebindings/everyone")
        await assert_stays(stays, 7)
        for watch in (own, as_bob, as_ann):
            await assert_ends(watch, 0)

    play(story)


def test_a_node_watches_a_secret_only_while_one_of_its_pods_needs_it(play: Play) -> None:
    async def story(scene: Scene) -> None:
        await scene.delete(f"{RBAC}/clusterrolebindings/everyone")
        spec = {"nodeName": "a", "imagePullSecrets": [{"name": "key"}], "containers": [{"name": "app", "image": "app"}]}
        await scene.create(f"{DEFAULT}/pods", "web", spec=spec)
        peer = scene.connect(scene.issue_certificate("system:node:a", "system:nodes"))
        secret = await scene.watch(peer=peer, path=f"{DEFAULT}/secrets?watch=1&fieldSelector=metadata.name%3Dkey")
        pods = await scene.watch(peer=peer, path="/api/v1/pods?watch=1&fieldSelector=spec.nodeName%3Da")
        await assert_stays(secret, 70)
        await scene.api.json("DELETE", f"{DEFAULT}/pods/web", gracePeriodSeconds="0", status=200)
        await assert_ends(secret, 70)
        await assert_stays(pods, 0)

    play(story)


def test_a_command_outlives_the_expiry_of_its_token_but_not_a_revocation(play: Play) -> None:
    async def story(scene: Scene) -> None:
        scene.configure_issuer()
        of_user = await scene.start_command(scene.sign_id_token())
        of_account = await scene.start_command(await scene.request_token(expirationSeconds=600))
        await asyncio.sleep(700)
        scene.issuer_key = SigningKey.of(pki.make_key())  # a routine rotation
        await assert_stays(await scene.watch(scene.sign_id_token()))
        assert not of_user.aborted and not of_account.aborted
        await scene.delete(f"{DEFAULT}/serviceaccounts/default")
        await asyncio.sleep(SOON_S)
        assert of_account.aborted and not of_user.aborted
        await scene.delete(f"{RBAC}/clusterrolebindings/everyone")
        await asyncio.sleep(SOON_S)
        assert of_user.aborted

    play(story)


def test_a_command_outlives_the_replacement_of_its_binding(play: Play) -> None:
    async def story(scene: Scene) -> None:
        command = await scene.start_command("ann")
        for _ in range(5):  # the checks find the binding missing at least once
            await scene.delete(f"{RBAC}/clusterrolebindings/everyone")
            await asyncio.sleep(3)
            await scene.bind("everyone", ("User", "ann"))
            await asyncio.sleep(8)
        assert not command.aborted

    play(story)


def test_a_command_that_began_with_get_still_needs_the_right_to_create(play: Play) -> None:
    async def story(scene: Scene) -> None:
        await scene.grant("reader", EVERYTHING | {"verbs": ["get"]}, ("User", "ann"))

        def is_allowed(subresource: str) -> bool:
            request = Request("GET", f"{DEFAULT}/pods/web/{subresource}")
            return scene.api.server.access.is_still_allowed(request, request_info.parse(request), USERS["ann"])

        assert is_allowed("exec")
        await scene.delete(f"{RBAC}/clusterrolebindings/everyone")
        await scene.api.server.feed.caught_up()
        assert is_allowed("log") and not is_allowed("exec")

    play(story)


def test_watches_with_the_same_token_share_one_check(play: Play, monkeypatch: pytest.MonkeyPatch) -> None:
    async def story(scene: Scene) -> None:
        peer = scene.connect()
        for _ in range(20):
            await scene.watch(peer=peer)
        checks: list[str] = []
        monkeypatch.setattr(Authenticator, "_allows_anonymous", lambda _, path: checks.append(path) or True)
        await asyncio.sleep(50)
        assert 8 <= len(checks) <= 11

    play(story)


def test_a_response_that_is_never_sent_is_forgotten(play: Play) -> None:
    async def story(scene: Scene) -> None:
        headers = {"authorization": "Bearer ann", "upgrade": "websocket"}
        await scene.api.server.handle(Request("GET", f"{DEFAULT}/configmaps", {"watch": ["1"]}, headers))

    play(story)
