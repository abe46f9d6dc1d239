"""Tests the authenticators: client certificates, the front proxy, and static and bootstrap tokens."""

import asyncio
import base64
from datetime import datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from k8sfromscratch.api.errors import Unauthorized
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.identity.authentication import Authenticator
from k8sfromscratch.components.apiserver.identity.client_certificates import ClientCertificates
from k8sfromscratch.components.apiserver.identity.shared_secrets import TokenFileError, read_token_file
from k8sfromscratch.components.apiserver.requests.front_proxy import FrontProxy
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.authenticators import CA, NOW, PROXY_CA, bootstrap_secret
from tests.support.fakes.views import MemoryView


class FixedClock:
    def __init__(self, moment: datetime = NOW) -> None:
        self.moment = moment

    def now(self) -> datetime:
        return self.moment

    def monotonic(self) -> float:
        return self.moment.timestamp()

    def boottime(self) -> float:
        return self.monotonic()


def certificate(name: str, *groups: str, ca: pki.Authority = CA) -> x509.Certificate:
    return pki.issue(pki.Spec(name, groups), pki.make_key(), ca, NOW)


def authenticate(
    authenticator: Authenticator,
    *,
    cert: x509.Certificate | None = None,
    view: MemoryView | None = None,
    **headers: str,
) -> UserInfo:
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    request = Request("GET", "/", headers=named, peer_certificate=cert.public_bytes(Encoding.DER) if cert else None)
    return asyncio.run(authenticator.authenticate(request, view or MemoryView()))


def both_cas() -> ClientCertificates:
    return ClientCertificates([CA.certificate], [PROXY_CA.certificate])


def test_a_certificate_contains_the_user_and_groups() -> None:
    user = authenticate(Authenticator(FixedClock(), both_cas()), cert=certificate("ann", "devs", "ops"))
    assert (user.name, user.groups) == ("ann", ("devs", "ops", "system:authenticated"))
    assert user.extra["authentication.kubernetes.io/credential-id"][0].startswith("X509SHA256=")


def test_certificates_of_the_proxys_ca_identify_no_user() -> None:
    """TLS trusts both authorities and the intermediate ones that they certified.

    Only certificates of the client CA identify users.
    """
    key = pki.make_key()
    intermediate = pki.Authority(pki.issue(pki.Spec("between", usages=(), ca=True), key, PROXY_CA, NOW), key)
    with pytest.raises(Unauthorized):
        authenticate(
            Authenticator(FixedClock(), both_cas()), cert=certificate("ann", "system:masters", ca=intermediate)
        )
    assert (
        authenticate(
            Authenticator(FixedClock(), ClientCertificates([CA.certificate])), cert=certificate("ann", ca=intermediate)
        ).name
        == "ann"
    )


def test_an_expired_certificate_is_rejected_on_an_open_connection() -> None:
    clock, cert = FixedClock(), certificate("ann")
    authenticator = Authenticator(clock, both_cas())
    assert authenticate(authenticator, cert=cert).name == "ann"
    clock.moment = NOW + timedelta(days=366)
    with pytest.raises(Unauthorized):
        authenticate(authenticator, cert=cert)


def test_certificates_have_priority_over_tokens_and_are_cached(monkeypatch: pytest.MonkeyPatch) -> None:
    authenticator, cert = (
        Authenticator(FixedClock(), both_cas(), static_tokens={"t": UserInfo("eve")}),
        certificate("ann"),
    )
    assert authenticate(authenticator, cert=cert, authorization="Bearer t").name == "ann"
    monkeypatch.setattr(x509, "load_der_x509_certificate", None)
    assert authenticate(authenticator, cert=cert).name == "ann"


PROXIED = {"x_remote_user": "ann", "x_remote_group": "devs, ops", "x_remote_extra_scopes": "a"}


def test_the_front_proxy_names_the_user() -> None:
    authenticator = Authenticator(FixedClock(), both_cas(), FrontProxy(allowed_names=("front",)))
    user = authenticate(authenticator, cert=certificate("front", ca=PROXY_CA), **PROXIED)
    assert user == UserInfo("ann", ("devs, ops", "system:authenticated"), "", {"scopes": ("a",)})


def test_proxy_headers_of_other_clients_are_ignored() -> None:
    authenticator = Authenticator(FixedClock(), both_cas(), FrontProxy())
    assert authenticate(authenticator, cert=certificate("eve"), **PROXIED).name == "eve"
    assert authenticate(authenticator, **PROXIED).name == "system:anonymous"


def test_the_front_proxy_needs_an_allowed_name() -> None:
    authenticator = Authenticator(FixedClock(), both_cas(), FrontProxy(allowed_names=("front",)))
    with pytest.raises(Unauthorized):
        authenticate(authenticator, cert=certificate("other", ca=PROXY_CA), **PROXIED)
    with pytest.raises(Unauthorized):
        authenticate(authenticator, cert=certificate("front", ca=PROXY_CA))


@pytest.mark.parametrize("headers", [{"authorization": "Bearer none"}, {"authorization": "bearer none"}])
def test_unknown_tokens_are_rejected(headers: dict[str, str]) -> None:
    with pytest.raises(Unauthorized):
        authenticate(Authenticator(FixedClock()), **headers)


def test_other_authorization_schemes_are_ignored() -> None:
    assert authenticate(Authenticator(FixedClock()), authorization="Basic YTpi").name == "system:anonymous"


def test_websockets_can_contain_a_token() -> None:
    authenticator = Authenticator(FixedClock(), static_tokens={"secret": UserInfo("ann")})
    encoded = base64.urlsafe_b64encode(b"secret").decode().rstrip("=")
    protocols = f"v4.channel.k8s.io, base64url.bearer.authorization.k8s.io.{encoded}"
    assert authenticate(authenticator, upgrade="websocket", sec_websocket_protocol=protocols).name == "ann"
    assert authenticate(authenticator, sec_websocket_protocol=protocols).name == "system:anonymous"


def test_token_files_are_parsed(tmp_path: Path) -> None:
    file = tmp_path / "tokens.csv"
    file.write_text('# comment\ntok1,ann,7,"devs, ops"\n\ntok2, bob, 8\n')
    assert read_token_file(str(file)) == {
        "tok1": UserInfo("ann", ("devs", "ops", "system:authenticated"), "7"),
        "tok2": UserInfo("bob", ("system:authenticated",), "8"),
    }
    file.write_text("tok1,ann\n")
    with pytest.raises(TokenFileError, match=r"tokens\.csv:1: at least 3 columns are required"):
        read_token_file(str(file))
    with pytest.raises(TokenFileError, match="cannot be read"):
        read_token_file(str(tmp_path / "none"))


def test_a_bootstrap_token_identifies_its_groups() -> None:
    view = MemoryView(bootstrap_secret())
    bearer = "Bearer 07401b.f395accd246ae52d"
    user = authenticate(Authenticator(FixedClock(), bootstrap_tokens=True), view=view, authorization=bearer)
    assert user == UserInfo(
        "system:bootstrap:07401b", ("system:bootstrappers", "system:bootstrappers:workers", "system:authenticated")
    )
    with pytest.raises(Unauthorized):
        authenticate(Authenticator(FixedClock()), view=view, authorization=bearer)


@pytest.mark.parametrize(
    "changes",
    [
        {"token_secret": "0000000000000000"},
        {"expiration": "2025-12-31T00:00:00Z"},
        {"expiration": "soon"},
        {"usage_bootstrap_authentication": ""},
        {"auth_extra_groups": "system:masters"},
    ],
)
def test_invalid_bootstrap_tokens_are_rejected(changes: dict[str, str]) -> None:
    with pytest.raises(Unauthorized):
        authenticate(
            Authenticator(FixedClock(), bootstrap_tokens=True),
            view=MemoryView(bootstrap_secret(**changes)),
            authorization="Bearer 07401b.f395accd246ae52d",
        )
