"""A server's certificate can have the same subject as its CA. The signature decides, and all other checks still apply."""

import asyncio
import ssl
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import pytest
import uvloop
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.ca_bundle import CaBundle
from k8sfromscratch.component_base.tls.contexts import TlsError, TlsFiles
from k8sfromscratch.component_base.tls.direct_issuer import find_problem
from tests.support.effort import choose
from tests.support.fakes.same_subject import AUTHORITY, Pair, build_names, issue

HOST = "webhook.default.svc"
NAMES = build_names([HOST, "*.pods.example"])
OTHER_SUBJECT = x509.Name.from_rfc4514_string("CN=other")
FOR_CLIENTS = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH])
ONLY_SIGNATURES = x509.KeyUsage(True, *[False] * 8)
ONLY_COMMITMENT = x509.KeyUsage(False, True, *[False] * 7)
ANY_PURPOSE = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE])
UNKNOWN = x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4"), b"\x05\x00")
KEYS = {"ec": pki.make_key, "rsa": lambda: pki.make_key("rsa"), "ed25519": ed25519.Ed25519PrivateKey.generate}

Connect = Callable[..., int]


def trust(*authorities: Pair, files: TlsFiles | None = None) -> CaBundle:
    return CaBundle(b"".join(pki.certificate_pem(authority.certificate) for authority in authorities), files)


def write_pair(pair: Pair, path: Path) -> TlsFiles:
    path.write_bytes(pki.certificate_pem(pair.certificate) + pki.key_pem(pair.key))
    return TlsFiles(str(path), str(path))


@pytest.fixture(params=choose([uvloop.run], search=[uvloop.run, asyncio.run]), ids=lambda run: run.__module__)
def connect(request: pytest.FixtureRequest, tmp_path: Path) -> Connect:
    """Returns a function that sends one request to a new server, and returns the number of handshakes."""

    async def answer(request: Request) -> Response:
        return Response(200, request.peer_certificate or b"")

    async def run(bundle: CaBundle, pair: Pair, host: str = HOST, client: Pair | None = None) -> int:
        contexts = []

        async def attempt(context: ssl.SSLContext) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
            contexts.append(context)
            return await asyncio.open_connection("127.0.0.1", server.port, ssl=context, server_hostname=host)

        client_ca_file = write_pair(client, tmp_path / "client-ca").cert_file if client else ""
        files = write_pair(pair, tmp_path / "server")
        server = await serve(answer, host="127.0.0.1", port=0, tls=files, client_ca_file=client_ca_file)
        try:
            reader, writer = await bundle.connect(attempt)
            writer.write(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            head, _, body = (await reader.read()).partition(b"\r\n\r\n")
            writer.close()
            await writer.wait_closed()
        finally:
            await server.close(0)
        assert head.startswith(b"HTTP/1.1 200")
        assert client is None or x509.load_der_x509_certificate(body) == client.certificate
        return len(contexts)

    return lambda *arguments, **named: request.param(run(*arguments, **named))


@pytest.mark.parametrize(("ca_key", "server_key"), [*zip(KEYS, KEYS, strict=True), ("ec", "rsa")])
def test_the_signature_of_the_ca_decides(connect: Connect, ca_key: str, server_key: str) -> None:
    authority = issue(None, AUTHORITY, key=KEYS[ca_key]())
    connect(trust(authority), issue(authority, NAMES, key=KEYS[server_key]()))


@pytest.mark.parametrize("host", [HOST, "WebHook.default.svc", "a.pods.example", "127.0.0.1"])
def test_each_name_and_each_ca_of_the_bundle_is_valid(connect: Connect, host: str) -> None:
    authority = issue(None, AUTHORITY)
    connect(trust(issue(None, AUTHORITY), authority), issue(authority, NAMES), host)


@pytest.mark.parametrize("host", ["other.default.svc", "pods.example", "a.b.pods.example", "127.0.0.2"])
def test_another_name_is_rejected(connect: Connect, host: str) -> None:
    authority = issue(None, AUTHORITY)
    with pytest.raises(ssl.SSLCertVerificationError, match="is not valid for"):
        connect(trust(authority), issue(authority, NAMES), host)


@pytest.mark.parametrize(
    ("forge", "message"),
    [
        (lambda authority: issue(None, NAMES), "no CA of the bundle has signed it"),
        (lambda authority: issue(issue(None, AUTHORITY), NAMES), "no CA of the bundle has signed it"),
        (lambda authority: issue(issue(authority, NAMES), NAMES), "no CA of the bundle has signed it"),
        (lambda authority: issue(authority, NAMES, days=(-2, -1)), "has expired"),
        (lambda authority: issue(authority, NAMES, days=(1, 2)), "is not yet valid"),
        (lambda authority: issue(authority), "is not valid for"),
        (lambda authority: issue(authority, NAMES, FOR_CLIENTS), "is not for servers"),
        (lambda authority: issue(authority, NAMES, UNKNOWN), "critical extension"),
        (lambda authority: issue(issue(None, AUTHORITY), NAMES, subject=OTHER_SUBJECT), "verify failed"),
    ],
)
def test_an_invalid_certificate_is_rejected_before_and_after_a_valid_one(
    connect: Connect, forge: Callable[[Pair], Pair], message: str
) -> None:
    authority = issue(None, AUTHORITY)
    bundle = trust(authority)
    for _ in range(2):
        with pytest.raises(ssl.SSLCertVerificationError, match=message):
            connect(bundle, forge(authority))
        connect(bundle, issue(authority, NAMES))


@pytest.mark.parametrize(
    ("create_authority", "message"),
    [
        (lambda: issue(None, AUTHORITY, days=(-2, -1)), "has expired"),
        (lambda: issue(None), "may not sign"),
        (lambda: issue(None, x509.BasicConstraints(ca=False, path_length=None)), "may not sign"),
        (lambda: issue(None, AUTHORITY, ONLY_SIGNATURES), "may not sign"),
        (lambda: issue(None, AUTHORITY, FOR_CLIENTS), "is not for servers"),
        (lambda: issue(None, AUTHORITY, x509.NameConstraints([x509.DNSName("a.test")], None)), "has name constraints"),
        (lambda: issue(None, AUTHORITY, key=rsa.generate_private_key(65537, 1024)), "has a weak key"),
    ],
)
def test_an_unfit_ca_is_rejected(create_authority: Callable[[], Pair], message: str) -> None:
    authority = create_authority()
    der = issue(authority, NAMES).certificate.public_bytes(Encoding.DER)
    problem = find_problem(der, pki.certificate_pem(authority.certificate), HOST, datetime.now(UTC))
    assert problem is not None and problem.startswith(f"the certificate of the CA {message}")


def test_only_the_first_disputed_certificate_costs_a_handshake(connect: Connect) -> None:
    authority = issue(None, AUTHORITY)
    bundle = trust(authority)
    usual = issue(authority, NAMES, subject=OTHER_SUBJECT)
    same = issue(authority, NAMES)
    assert [connect(bundle, pair) for pair in (usual, same, same, usual, usual)] == [1, 2, 1, 1, 1]


@pytest.mark.parametrize("usage", [ANY_PURPOSE, ONLY_COMMITMENT])
def test_usages_that_only_openssl_rejects_are_valid(connect: Connect, usage: x509.ExtensionType) -> None:
    authority, alone = issue(None, AUTHORITY), issue(None, NAMES, usage)
    connect(trust(authority), issue(authority, NAMES, usage, subject=OTHER_SUBJECT))
    connect(trust(alone), alone)


def test_the_second_ca_with_one_subject_is_trusted(connect: Connect) -> None:
    authority = issue(None, AUTHORITY)
    connect(trust(issue(None, AUTHORITY), authority), issue(authority, NAMES, subject=OTHER_SUBJECT))


def test_a_common_name_is_no_name_of_the_server(connect: Connect) -> None:
    alone = issue(None)
    with pytest.raises(ssl.SSLCertVerificationError, match="not valid for"):
        connect(trust(alone), alone)


def test_unreadable_parts_of_a_bundle_are_skipped(connect: Connect) -> None:
    authority = issue(None, AUTHORITY)
    pem = pki.certificate_pem(authority.certificate)
    unreadable = "# Főtanúsítvány\n".encode() + pem[:93] + b"-----END CERTIFICATE-----\n"
    connect(CaBundle(unreadable + pem + pem[:93]), issue(authority, NAMES))
    with pytest.raises(TlsError, match="contains no certificate"):
        CaBundle(unreadable)


def test_the_client_sends_its_certificate(connect: Connect, tmp_path: Path) -> None:
    authority = issue(None, AUTHORITY)
    client = issue(None, FOR_CLIENTS)
    connect(trust(authority, files=write_pair(client, tmp_path / "client")), issue(authority, NAMES), client=client)
