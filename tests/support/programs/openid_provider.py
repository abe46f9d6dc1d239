"""Runs the OpenID provider of console/test, which the npm package oidc-provider implements."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import yaml

from k8sfromscratch.component_base.tls import pki

SCRIPT = Path(__file__).parents[3] / "console" / "test" / "openid_provider.mjs"
PACKAGE = SCRIPT.parents[1] / "node_modules" / "oidc-provider"
"""`make console` installs it."""
ACCEPTED_CLIENTS = ("console", "brief")


@dataclass(frozen=True, slots=True)
class OpenIdProvider:
    process: subprocess.Popen[str]
    url: str
    ca_file: Path


def build_authentication(*providers: OpenIdProvider) -> str:
    """Returns an AuthenticationConfiguration that accepts the users of the providers."""
    mappings = {"username": {"claim": "email", "prefix": ""}, "groups": {"claim": "groups", "prefix": "oidc:"}}
    issuers = [
        {
            "url": provider.url,
            "audiences": list(ACCEPTED_CLIENTS),
            "audienceMatchPolicy": "MatchAny",
            "certificateAuthority": provider.ca_file.read_text(),
        }
        for provider in providers
    ]
    return yaml.safe_dump(
        {
            "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "AuthenticationConfiguration",
            "jwt": [{"issuer": issuer, "claimMappings": mappings} for issuer in issuers],
        }
    )


@contextmanager
def run_openid_provider(folder: Path, *, behind_s: int = 0) -> Iterator[OpenIdProvider]:
    """Runs a provider whose clock is `behind_s` behind. `folder` is for its certificate."""
    folder.mkdir(parents=True, exist_ok=True)
    certificate, key_file, key = folder / "openid.crt", folder / "openid.key", pki.make_key()
    spec = pki.Spec("openid-provider", ip_addresses=("127.0.0.1",), usages=("server",))
    certificate.write_bytes(pki.certificate_pem(pki.issue(spec, key, None, datetime.now(UTC))))
    key_file.write_bytes(pki.key_pem(key))
    command = ["node", str(SCRIPT), str(certificate), str(key_file), str(behind_s)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
        assert process.stdout is not None
        try:
            url = process.stdout.readline().strip()
            assert url, "the OpenID provider has not started"
            yield OpenIdProvider(process, url, certificate)
        finally:
            process.terminate()
