"""Helpers that several tests share. Subject: etcd, tls."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from tests.support.programs.etcd_process import WITHIN_S
from tests.support.programs.ports import free_port


@dataclass(frozen=True)
class Certificates:
    ca: str
    server: TlsFiles
    client: TlsFiles
    stranger: TlsFiles
    """A certificate of another CA."""


def authority(folder: Path, name: str) -> pki.Authority:
    key = pki.make_key()
    certificate = pki.issue(pki.Spec(name, usages=(), ca=True), key, None, datetime.now(UTC))
    pki.write(folder / f"{name}.crt", pki.certificate_pem(certificate), 0o644)
    return pki.Authority(certificate, key)


def issued(folder: Path, name: str, signer: pki.Authority, usage: pki.Usage) -> TlsFiles:
    key = pki.make_key()
    spec = pki.Spec(name, dns_names=("localhost",), ip_addresses=("127.0.0.1",), usages=(usage,))
    pki.write(folder / f"{name}.crt", pki.certificate_pem(pki.issue(spec, key, signer, datetime.now(UTC))), 0o644)
    pki.write(folder / f"{name}.key", pki.key_pem(key), 0o600)
    return TlsFiles(str(folder / f"{name}.crt"), str(folder / f"{name}.key"))


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    folder = tmp_path_factory.mktemp("pki")
    ca, other = authority(folder, "ca"), authority(folder, "other")
    return Certificates(
        str(folder / "ca.crt"),
        issued(folder, "server", ca, "server"),
        issued(folder, "client", ca, "client"),
        issued(folder, "stranger", other, "client"),
    )


@pytest.fixture(scope="module")
def endpoint(certificates: Certificates, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    url = f"https://127.0.0.1:{free_port()}"
    argv = [
        sys.executable,
        "-m",
        "k8sfromscratch.components.etcd",
        f"--data-dir={tmp_path_factory.mktemp('etcd')}",
        f"--listen-client-urls={url}",
    ]
    argv.append("--listen-peer-urls=http://127.0.0.1:0")
    argv += [f"--cert-file={certificates.server.cert_file}", f"--key-file={certificates.server.key_file}"]
    process = subprocess.Popen(
        [*argv, f"--trusted-ca-file={certificates.ca}", "--client-cert-auth"], stderr=subprocess.PIPE, text=True
    )
    assert process.stderr is not None
    for line in process.stderr:
        if "serving clients" in line:
            break
    yield url
    process.send_signal(signal.SIGTERM)
    _, errors = process.communicate(timeout=WITHIN_S)
    assert process.returncode == 0 and "Traceback" not in errors, errors
