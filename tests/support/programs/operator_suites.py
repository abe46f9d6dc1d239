"""Starts etcd and kube-apiserver from a folder, in the way in which test suites for operators start them.

    envtest         controller-runtime's package, with the flags, health checks and signals of its releases
    kube_api_test   fabric8's library for Java

A suite gets the credentials of an administrator, as a kubeconfig for kubectl. Both functions work with upstream's
programs, too.
"""

import base64
import os
import signal
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from k8sfromscratch.component_base.tls import pki
from tests.support.programs.ports import free_port

WITHIN_S = 120.0
"""Time limit for a start or a stop. The tools wait 20 s, but tests share the machine with others."""
POLL_S = 0.1
ADMIN = pki.Spec("default", ("system:masters",))
SERVER = pki.Spec("127.0.0.1", dns_names=("localhost",), ip_addresses=("127.0.0.1",), usages=("server",))
RELEASES = ("0.9", "0.23", "after 0.23")
"""Releases of controller-runtime whose calls differ. Those from 0.10 to 0.23 are equal."""


@dataclass
class ControlPlane:
    """A running cluster. `times_s` contains the seconds from the start of each program to its readiness."""

    assets: Path
    kubeconfig: Path
    processes: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)
    times_s: dict[str, float] = field(default_factory=dict)

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        """Runs the folder's kubectl, which must succeed. Returns its output."""
        done = subprocess.run(
            [self.assets / "kubectl", "--kubeconfig", self.kubeconfig, *arguments],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=WITHIN_S,
            check=False,
        )
        assert done.returncode == 0, f"kubectl {' '.join(arguments)}: {done.stdout}{done.stderr}"
        return done.stdout

    def start(self, program: str, arguments: list[str], health: str) -> None:
        """Starts a program in a process group of its own, and waits until `health` returns 200."""
        began = time.monotonic()
        log = self.kubeconfig.with_name(f"{program}.log")
        with log.open("wb") as errors:
            process = self.processes[program] = subprocess.Popen(
                [self.assets / program, *arguments], stdout=errors, stderr=errors, process_group=0
            )

        def is_ready() -> bool:
            assert process.poll() is None, f"{program} ended: {log.read_text()}"
            return _returns_200(health)

        _wait(is_ready, f"{program} is not ready")
        self.times_s[program] = time.monotonic() - began

    def stop(self, *, signal_number: signal.Signals, is_for_group: bool) -> None:
        """Ends the programs, the last one first, and waits for their end."""
        for program, process in reversed(self.processes.items()):
            assert process.poll() is None, f"{program} ended too early"
            (os.killpg if is_for_group else os.kill)(process.pid, signal_number)
            process.wait(WITHIN_S)


@contextmanager
def envtest(assets: Path, folder: Path, release: str, *flags: str) -> Iterator[ControlPlane]:
    """Runs a cluster as envtest of a release of controller-runtime does. `flags` are those of the suite."""
    certs = folder / "certs"
    certs.mkdir()
    control_plane = ControlPlane(assets, folder / "kubeconfig")
    help_text = subprocess.run([assets / "etcd", "--help"], capture_output=True, text=True, check=False)
    fast = ["--unsafe-no-fsync=true"] if _has_flag(help_text, "unsafe-no-fsync") else []
    peer_port = 0 if release == "0.9" else free_port()
    etcd, port = f"http://127.0.0.1:{free_port()}", free_port()
    help_text = subprocess.run([assets / "kube-apiserver", "--help"], capture_output=True, text=True, check=True)
    assert not _has_flag(help_text, "insecure-port"), "envtest would pass the flag, and the apiserver would reject it"

    now, keys = datetime.now(UTC), [pki.make_key() for _ in range(5)]
    server_ca = pki.Authority(pki.issue(pki.Spec("envtest", ca=True), keys[0], None, now), keys[0])
    client_ca = pki.Authority(pki.issue(pki.Spec("envtest", ca=True), keys[1], None, now), keys[1])
    _write_pair(certs, "apiserver", pki.certificate_pem(pki.issue(SERVER, keys[2], server_ca, now)), keys[2])
    _write_pair(
        certs, "sa-signer", pki.certificate_pem(pki.issue(pki.Spec("sa", ca=True), keys[3], None, now)), keys[3]
    )
    (certs / "client-cert-auth-ca.crt").write_bytes(pki.certificate_pem(client_ca.certificate))
    url = f"https://127.0.0.1:{port}"
    client = pki.issue(ADMIN, keys[4], client_ca, now)
    _write_kubeconfig(control_plane.kubeconfig, url, server_ca.certificate, client, keys[4])
    try:
        control_plane.start(
            "etcd",
            [
                f"--advertise-client-urls={etcd}",
                f"--data-dir={folder / 'etcd'}",
                f"--listen-client-urls={etcd}",
                f"--listen-peer-urls=http://{'localhost' if release == '0.9' else '127.0.0.1'}:{peer_port}",
                *fast,
            ],
            f"{etcd}/health",
        )
        control_plane.start(
            "kube-apiserver",
            [
                *(["--advertise-address=127.0.0.1"] if release == "0.9" else []),
                "--allow-privileged=true",
                "--authorization-mode=RBAC",
                "--bind-address=127.0.0.1",
                f"--cert-dir={certs}",
                f"--client-ca-file={certs / 'client-cert-auth-ca.crt'}",
                "--disable-admission-plugins=ServiceAccount",
                f"--etcd-servers={etcd}",
                f"--secure-port={port}",
                f"--service-account-issuer={url}/",
                f"--service-account-key-file={certs / 'sa-signer.crt'}",
                f"--service-account-signing-key-file={certs / 'sa-signer.key'}",
                "--service-cluster-ip-range=10.0.0.0/24",
                *flags,
            ],
            f"{url}/healthz",
        )
        yield control_plane
        control_plane.stop(signal_number=signal.SIGTERM, is_for_group=release == "after 0.23")
    finally:
        _kill(control_plane)


@contextmanager
def kube_api_test(assets: Path, folder: Path) -> Iterator[ControlPlane]:
    """Runs a cluster as kube-api-test does."""
    control_plane = ControlPlane(assets, folder / "kubeconfig")
    certs = folder / "certs"
    certs.mkdir()
    etcd, peer, port = free_port(), free_port(), free_port()
    server_key, client_key = pki.make_key("rsa"), pki.make_key("rsa")
    server = _issue_plain({NameOID.COMMON_NAME: "example.org"}, server_key, "127.0.0.1")
    client = _issue_plain({NameOID.ORGANIZATION_NAME: "system:masters", NameOID.COMMON_NAME: "kubeapitest"}, client_key)
    for name, certificate, key in (("apiserver", server, server_key), ("client", client, client_key)):
        _write_pair(certs, name, pki.certificate_pem(certificate), key, PrivateFormat.TraditionalOpenSSL)
    url = f"https://127.0.0.1:{port}"
    _write_kubeconfig(control_plane.kubeconfig, url, server, client, client_key)
    try:
        control_plane.start(
            "etcd",
            [
                *("-data-dir", str(folder / "data"), "-wal-dir", str(folder / "wal")),
                *("--listen-client-urls", f"http://0.0.0.0:{etcd}"),
                *("--advertise-client-urls", f"http://0.0.0.0:{etcd}"),
                *("--initial-cluster", f"default=http://localhost:{peer}"),
                *("--initial-advertise-peer-urls", f"http://localhost:{peer}"),
                *("--listen-peer-urls", f"http://localhost:{peer}"),
            ],
            f"http://127.0.0.1:{etcd}/health",
        )
        control_plane.start(
            "kube-apiserver",
            [
                *("--cert-dir", str(certs), "--secure-port", str(port)),
                *("--etcd-servers", f"http://0.0.0.0:{etcd}", "--authorization-mode", "RBAC"),
                *("--service-account-issuer", "https://localhost"),
                *("--service-account-signing-key-file", str(certs / "apiserver.key")) * 2,
                *("--service-account-key-file", str(certs / "apiserver.key")),
                *("--service-account-issuer", str(certs / "apiserver.crt")),
                *("--disable-admission-plugins", "ServiceAccount"),
                *("--client-ca-file", str(certs / "client.crt")),
                *("--service-cluster-ip-range", "10.0.0.0/24", "--allow-privileged"),
            ],
            f"{url}/readyz",
        )
        yield control_plane
        control_plane.stop(signal_number=signal.SIGKILL, is_for_group=False)
    finally:
        _kill(control_plane)


def _has_flag(done: subprocess.CompletedProcess[str], flag: str) -> bool:
    return any(line.lstrip().startswith(f"--{flag} ") for line in f"{done.stdout}\n{done.stderr}\n".splitlines())


def _write_pair(
    folder: Path, name: str, certificate: bytes, key: pki.PrivateKey, form: PrivateFormat = PrivateFormat.PKCS8
) -> None:
    (folder / f"{name}.crt").write_bytes(certificate)
    (folder / f"{name}.key").write_bytes(key.private_bytes(Encoding.PEM, form, NoEncryption()))


def _issue_plain(subject: Mapping[x509.ObjectIdentifier, str], key: pki.PrivateKey, *ips: str) -> x509.Certificate:
    """Returns a self-signed certificate that has no extensions except its addresses."""
    name = x509.Name([x509.NameAttribute(kind, value) for kind, value in subject.items()])
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
    builder = builder.not_valid_before(now).not_valid_after(now + timedelta(days=365))
    if ips:
        addresses = x509.SubjectAlternativeName([x509.IPAddress(ip_address(ip)) for ip in ips])
        builder = builder.add_extension(addresses, critical=False)
    return builder.sign(key, hashes.SHA256())


def _write_kubeconfig(
    path: Path, url: str, server_ca: x509.Certificate, client: x509.Certificate, key: pki.PrivateKey
) -> None:
    def encode(pem: bytes) -> str:
        return base64.b64encode(pem).decode()

    cluster = {"server": url, "certificate-authority-data": encode(pki.certificate_pem(server_ca))}
    user = {
        "client-certificate-data": encode(pki.certificate_pem(client)),
        "client-key-data": encode(pki.key_pem(key)),
    }
    config = {
        "clusters": [{"name": "suite", "cluster": cluster}],
        "users": [{"name": "suite", "user": user}],
        "contexts": [{"name": "suite", "context": {"cluster": "suite", "user": "suite"}}],
        "current-context": "suite",
    }
    path.write_text(yaml.safe_dump(config))


def _returns_200(url: str) -> bool:
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        with urllib.request.urlopen(url, timeout=10, context=context) as reply:
            return bool(reply.status == 200)
    except OSError:
        return False


def _wait(condition: Callable[[], bool], failure: str) -> None:
    deadline = time.monotonic() + WITHIN_S
    while not condition():
        assert time.monotonic() < deadline, failure
        time.sleep(POLL_S)


def _kill(control_plane: ControlPlane) -> None:
    for process in control_plane.processes.values():
        if process.poll() is None:
            process.kill()
            process.wait()
