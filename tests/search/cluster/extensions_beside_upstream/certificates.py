"""Generates the certificates and CA bundles of extensions. Each case is a shape of the chain with up to three traits."""

import random
import ssl
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import cache
from ipaddress import ip_address, ip_network
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID as Purpose

from k8sfromscratch.component_base.tls import pki

HOST = "hook.default.svc"
"""OIDC issuers have the name `localhost` instead."""
SHAPES = ("signed", "same subject", "intermediate", "self-signed")
KEYS: Mapping[str, Callable[[], Any]] = {
    "P-256": lambda: ec.generate_private_key(ec.SECP256R1()),
    "P-384": lambda: ec.generate_private_key(ec.SECP384R1()),
    "P-521": lambda: ec.generate_private_key(ec.SECP521R1()),
    "Ed25519": ed25519.Ed25519PrivateKey.generate,
    "RSA 1024": lambda: rsa.generate_private_key(65537, 1024),
    "RSA 2048": lambda: rsa.generate_private_key(65537, 2048),
}
_USAGES = (
    *("signature", "commitment", "key encipherment", "data encipherment", "agreement"),
    *("signing", "CRLs", "only enciphering", "only deciphering"),
)
_UNKNOWN = x509.UnrecognizedExtension(x509.ObjectIdentifier("1.3.6.1.4.1.32473.1"), b"\x05\x00")
_POLICY = x509.CertificatePolicies([x509.PolicyInformation(x509.ObjectIdentifier("1.3.6.1.4.1.32473.2"), None)])
_ADDRESS = x509.IPAddress(ip_address("127.0.0.1"))


@dataclass(frozen=True)
class Form:
    """The content of one certificate."""

    subject: str
    key: str = "P-256"
    days: tuple[int, int] = (-1, 30)
    serial: int = 0
    names: Sequence[x509.GeneralName] = ()
    constraints: x509.BasicConstraints | None = None
    usages: Sequence[str] = ()
    purposes: Sequence[x509.ObjectIdentifier] = ()
    extensions: Sequence[tuple[x509.ExtensionType, bool]] = ()
    """Each with its flag `critical`."""
    identifiers: str = "none"
    digest: hashes.HashAlgorithm = field(default_factory=hashes.SHA256)
    has_pss: bool = False


@dataclass(frozen=True)
class Issued:
    certificate: x509.Certificate
    key: Any

    @property
    def pem(self) -> bytes:
        return pki.certificate_pem(self.certificate)


@dataclass(frozen=True)
class Credentials:
    chain: bytes
    """What the server sends, and its key."""
    bundle: bytes
    tls: Mapping[str, Any]


@cache
def _make_key(kind: str, owner: str) -> Any:
    return KEYS[kind]()


def _name(*texts: str) -> dict[str, Any]:
    return {"names": [x509.DNSName(text) for text in texts]}


def _limit(permitted: list[Any] | None, excluded: list[Any] | None = None) -> dict[str, Any]:
    return {"extensions": [(x509.NameConstraints(permitted, excluded), True)]}


_BOTH: Mapping[str, Mapping[str, Any]] = {
    **{f"key {name}": {"key": name} for name in KEYS if name != "P-256"},
    "expired": {"days": (-9, -2)},
    "not yet valid": {"days": (2, 9)},
    "valid for 1,000 years": {"days": (-1, 365_000)},
    "serial 1": {"serial": 1},
    "SHA-512": {"digest": hashes.SHA512()},
    "for clients": {"purposes": [Purpose.CLIENT_AUTH]},
    "for servers and clients": {"purposes": [Purpose.SERVER_AUTH, Purpose.CLIENT_AUTH]},
    "for any purpose": {"purposes": [Purpose.ANY_EXTENDED_KEY_USAGE]},
    "unknown extension": {"extensions": [(_UNKNOWN, False)]},
    "unknown critical extension": {"extensions": [(_UNKNOWN, True)]},
    "critical policy": {"extensions": [(_POLICY, True)]},
    "key identifiers": {"identifiers": "right"},
    "no key usage": {"usages": ()},
    "only signatures": {"usages": ["signature"]},
    "no authority": {"constraints": x509.BasicConstraints(False, None)},
}
_SERVER: Mapping[str, Mapping[str, Any]] = {
    "wildcard": _name("*.default.svc", "localhost"),
    "wildcard for two labels": _name("*.svc"),
    "wildcard in a label": _name("ho*.default.svc"),
    "capitals": _name(HOST.upper(), "LOCALHOST"),
    "another name": _name("other.default.svc"),
    "name with a final dot": _name(f"{HOST}.", "localhost."),
    "further odd names": _name("a_b.default.svc", "*.*.svc", HOST, "localhost"),
    "200 names": _name(*(f"n{number}.default.svc" for number in range(198)), HOST, "localhost"),
    "only a common name": _name(),
    "only an address": {"names": [_ADDRESS]},
    "further kinds of names": {
        "names": [x509.DNSName(HOST), x509.DNSName("localhost"), x509.UniformResourceIdentifier("spiffe://a.test/b")]
    },
    "empty subject": {"subject": ""},
    "no purposes": {"purposes": ()},
    "only key encipherment": {"usages": ["key encipherment"]},
    "only commitment": {"usages": ["commitment"]},
    "only signing": {"usages": ["signing"]},
    "an authority": {"constraints": x509.BasicConstraints(True, None), "usages": ["signature", "signing"]},
    "identifier of another key": {"identifiers": "wrong"},
    "PSS": {"has_pss": True},
}
_AUTHORITY: Mapping[str, Mapping[str, Any]] = {
    "no constraints": {"constraints": None},
    "path length 0": {"constraints": x509.BasicConstraints(True, 0)},
    "permits the name": _limit([x509.DNSName("svc"), x509.DNSName("localhost")]),
    "permits another name": _limit([x509.DNSName("example.test")]),
    "excludes the name": _limit(None, [x509.DNSName("default.svc"), x509.DNSName("localhost")]),
    "excludes addresses": _limit(None, [x509.IPAddress(ip_network("192.0.2.0/24"))]),
}
_TLS: Mapping[str, Mapping[str, Any]] = {
    "version 1.2": {"maximum_version": ssl.TLSVersion.TLSv1_2},
    "version 1.3": {"minimum_version": ssl.TLSVersion.TLSv1_3},
    "CBC": {"maximum_version": ssl.TLSVersion.TLSv1_2, "ciphers": "ECDHE-ECDSA-AES128-SHA:ECDHE-RSA-AES128-SHA"},
    "asks for a certificate": {"verify_mode": ssl.CERT_OPTIONAL},
}
_BUNDLES: Mapping[str, Callable[[bytes, Form], bytes]] = {
    "another CA first": lambda pem, form: _issue(replace(form, subject="CN=other"), "other").pem + pem,
    "a namesake first": lambda pem, form: _issue(form, "other").pem + pem,
    "a namesake last": lambda pem, form: pem + _issue(form, "other").pem,
    "an expired copy first": lambda pem, form: _issue(replace(form, days=(-9, -2)), "root").pem + pem,
    "only a namesake": lambda pem, form: _issue(form, "other").pem,
    "twice": lambda pem, form: pem * 2,
    "comments": lambda pem, form: b"# our CA\n" + pem + b"the end\n",
    "comment in UTF-8": lambda pem, form: "# Főtanúsítvány\n".encode() + pem,
    "CRLF": lambda pem, form: pem.replace(b"\n", b"\r\n"),
    "no final newline": lambda pem, form: pem.rstrip(),
    "long lines": lambda pem, form: pem.replace(b"\n", b"").replace(b"E-----", b"E-----\n").replace(b"-----E", b"\n-----E"),
    "indented": lambda pem, form: b"  " + pem.replace(b"\n", b"\n  "),
    "a key first": lambda pem, form: pki.key_pem(_make_key("P-256", "other")) + pem,
    "a cut certificate first": lambda pem, form: pem[:93] + b"-----END CERTIFICATE-----\n" + pem,
    "a cut certificate last": lambda pem, form: pem + pem[:93],
    "only a newline": lambda pem, form: b"\n",
}  # fmt: skip
_CHAINS = ("with the root", "with another certificate", "only the server's", "trusted directly", "issuer trusted")
TRAITS = (
    *(f"server: {name}" for name in (*_BOTH, *_SERVER)),
    *(f"CA: {name}" for name in (*_BOTH, *_AUTHORITY)),
    *(f"bundle: {name}" for name in _BUNDLES),
    *(f"chain: {name}" for name in _CHAINS),
    *(f"TLS: {name}" for name in _TLS),
)
Case = tuple[str, ...]
"""A shape, and then its traits."""


def list_cases(count: int, seed: int) -> list[Case]:
    """Returns each trait alone in each shape, and then random combinations."""
    cases: list[Case] = [(shape, *traits) for shape in SHAPES for traits in ((), *zip(TRAITS))]
    rng = random.Random(seed)
    while len(cases) < count:
        cases.append((rng.choice(SHAPES), *rng.sample(TRAITS, rng.randint(2, 3))))
    return cases


def build(case: Case) -> Credentials:
    shape, *traits = case

    def select(prefix: str) -> list[str]:
        return [trait.removeprefix(prefix) for trait in traits if trait.startswith(prefix)]

    def merge(prefix: str, table: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
        return {key: value for name in select(prefix) for key, value in table[name].items()}

    plain = Form("CN=root", constraints=x509.BasicConstraints(True, None), usages=["signature", "signing"])
    root_form = replace(plain, **merge("CA: ", {**_BOTH, **_AUTHORITY}))
    server_form = Form(f"CN={HOST}", usages=["signature"], purposes=[Purpose.SERVER_AUTH], **_name(HOST, "localhost"))
    server_form = replace(server_form, **merge("server: ", {**_BOTH, **_SERVER}))
    if shape == "same subject":
        root_form = replace(root_form, subject=server_form.subject)
    if shape == "self-signed":
        root_form = server_form
    root = issuer = _issue(root_form, "root")
    if shape == "intermediate":
        issuer = _issue(replace(plain, subject="CN=intermediate"), "intermediate", root)
    server = root if shape == "self-signed" else _issue(server_form, "server", issuer)

    chains = select("chain: ")
    sent = [server]
    if "with another certificate" in chains:
        sent.append(_issue(replace(plain, subject="CN=other"), "other"))
    if issuer is not root and "only the server's" not in chains:
        sent.append(issuer)
    if "with the root" in chains:
        sent.append(root)
    bundle = (server if "trusted directly" in chains else issuer if "issuer trusted" in chains else root).pem
    for name in select("bundle: "):
        bundle = _BUNDLES[name](bundle, root_form)
    return Credentials(b"".join(each.pem for each in sent) + pki.key_pem(server.key), bundle, merge("TLS: ", _TLS))


def _issue(form: Form, owner: str, issuer: Issued | None = None) -> Issued:
    key = _make_key(form.key, owner)
    signer = issuer.key if issuer else key
    subject = x509.Name.from_rfc4514_string(form.subject)
    start, end = (datetime.now(UTC) + timedelta(days=count) for count in form.days)
    issuer_name = issuer.certificate.subject if issuer else subject
    serial = form.serial or x509.random_serial_number()
    builder = x509.CertificateBuilder(issuer_name, subject, key.public_key(), serial, start, end)
    for extension, is_critical in _list_extensions(form, key, signer):
        builder = builder.add_extension(extension, is_critical)
    digest: Any = None if isinstance(signer, ed25519.Ed25519PrivateKey) else form.digest
    has_pss = form.has_pss and isinstance(signer, rsa.RSAPrivateKey) and signer.key_size >= 2048
    scheme = padding.PSS(padding.MGF1(form.digest), form.digest.digest_size) if has_pss else None
    return Issued(builder.sign(signer, digest, rsa_padding=scheme), key)


def _list_extensions(form: Form, key: Any, signer: Any) -> list[tuple[x509.ExtensionType, bool]]:
    found = list(form.extensions)
    if form.names:
        found.append((x509.SubjectAlternativeName(form.names), not form.subject))
    if form.constraints:
        found.append((form.constraints, True))
    if form.usages:
        found.append((x509.KeyUsage(*(usage in form.usages for usage in _USAGES)), True))
    if form.purposes:
        found.append((x509.ExtendedKeyUsage(form.purposes), False))
    if form.identifiers != "none":
        named = signer if form.identifiers == "right" else _make_key("P-256", "other")
        found.append((x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False))
        found.append((x509.AuthorityKeyIdentifier.from_issuer_public_key(named.public_key()), False))
    return found
