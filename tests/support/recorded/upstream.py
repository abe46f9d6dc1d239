"""Runs upstream's etcd and kube-apiserver for the programs that record its answers.

Both run on free loopback ports, with TLS, static tokens, RBAC and the default admission plugins. No controllers run, so
only the requests change objects. `KFS_UPSTREAM_APISERVER` names the binary (by default kube-apiserver in PATH), and
`KFS_UPSTREAM_LOG` the file for its log. etcd must be 3.5.13 or later: watches need its progress notifications.
"""

import http.client
import os
import shutil
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from k8sfromscratch.component_base.tls import pki
from tests.support.recorded import corpus
from tests.support.recorded.corpus import HttpRequest, Step

_GATES = "ContainerRestartRules=true,EnvFiles=true,HostnameOverride=true,ImageVolume=true,SELinuxMount=true"
"""Features that are off by default in the recorded release, and on in the one that we serve."""

_START_S = 600.0
ANSWER_S = 60.0


def find_apiserver() -> str:
    return os.environ.get("KFS_UPSTREAM_APISERVER") or shutil.which("kube-apiserver") or "kube-apiserver"


def send(port: int, request: HttpRequest) -> tuple[int, str, bytes]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=ANSWER_S)
    try:
        connection.request(request.method, request.target, request.body or None, dict(request.headers))
        response = connection.getresponse()
        return response.status, response.headers.get("Content-Type", ""), response.read()
    except http.client.RemoteDisconnected:
        # If upstream panics, it closes the connection.
        return 0, "", b""
    finally:
        connection.close()


@contextmanager
def run_upstream(directory: Path, *flags: str, program: str = "") -> Iterator[int]:
    """Yields the apiserver's port. `flags` override the default ones, and `program` is the path of its binary."""
    etcd_port, peer_port, port = _free_ports(3)
    key = directory / "sa.key"
    # SEC 1 format, because upstream does not read elliptic curve keys in PKCS #8.
    key.write_bytes(pki.make_key().private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()))
    tokens = directory / "tokens.csv"
    tokens.write_text(
        "".join(
            f"{name}-token,{name},{name}" + (f',"{",".join(groups)}"' if groups else "") + "\n"
            for name, groups in corpus.USERS.items()
        )
    )
    etcd = [
        shutil.which("etcd") or "etcd", f"--data-dir={directory}/etcd", f"--listen-client-urls=http://127.0.0.1:{etcd_port}",
        f"--advertise-client-urls=http://127.0.0.1:{etcd_port}", f"--listen-peer-urls=http://127.0.0.1:{peer_port}",
        f"--initial-advertise-peer-urls=http://127.0.0.1:{peer_port}", f"--initial-cluster=default=http://127.0.0.1:{peer_port}",
    ]  # fmt: skip
    apiserver = [
        program or find_apiserver(),
        f"--etcd-servers=http://127.0.0.1:{etcd_port}", "--bind-address=127.0.0.1", f"--secure-port={port}",
        f"--cert-dir={directory}/certs", f"--token-auth-file={tokens}", "--authorization-mode=Node,RBAC",
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local", f"--service-account-signing-key-file={key}",
        f"--service-account-key-file={key}", "--service-cluster-ip-range=10.96.0.0/12", "--allow-privileged=true",
        f"--feature-gates={_GATES}", *flags,
    ]  # fmt: skip
    log = Path(os.environ.get("KFS_UPSTREAM_LOG") or directory / "log")
    with log.open("wb") as output:
        processes = [subprocess.Popen(etcd, stdout=output, stderr=output)]
        try:
            _await_port(etcd_port, processes[0])  # kube-apiserver waits only 20 s for it
            processes.append(subprocess.Popen(apiserver, stdout=output, stderr=output))
            _await_ready(port, log, processes)
            yield port
        finally:
            for process in reversed(processes):
                process.terminate()
                process.wait()


def _await_port(port: int, process: subprocess.Popen[bytes]) -> None:
    while process.poll() is None:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.5)


def _await_ready(port: int, log: Path, processes: list[subprocess.Popen[bytes]]) -> None:
    ready = Step("ready", "GET", "/readyz").request({})
    classes = Step("classes", "GET", "/apis/scheduling.k8s.io/v1/priorityclasses/system-node-critical").request({})
    end_s = time.monotonic() + _START_S
    while time.monotonic() < end_s and all(process.poll() is None for process in processes):
        try:
            if send(port, ready)[0] == 200 and send(port, classes)[0] == 200:
                return
        except OSError:
            pass
        time.sleep(0.5)
    raise SystemExit(f"kube-apiserver did not become ready:\n{log.read_text()[-3000:]}")


def _free_ports(count: int) -> list[int]:
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports
