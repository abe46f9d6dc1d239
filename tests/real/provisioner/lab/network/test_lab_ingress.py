"""Ingress: this host reaches an application by its name, with HTTPS and a canary release."""

import base64
import http.client
import socket
import ssl
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.support.provisioner.lab.fixtures import Lab, Namespace, accepts, in_url, is_routed
from tests.support.provisioner.lab.workloads import service, web

HOST = "web.example"
REQUESTS = 2000
NGINX = "nginx.ingress.kubernetes.io"


def ingress(name: str, backend: str, **annotations: str) -> dict[str, Any]:
    path = {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": backend, "port": {"number": 80}}}}
    named = {f"{NGINX}/{key.replace('_', '-')}": value for key, value in annotations.items()}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "Ingress",
        "metadata": {"name": name, "annotations": named},
        "spec": {"rules": [{"host": HOST, "http": {"paths": [path]}}]},
    }


class NamedConnection(http.client.HTTPSConnection):
    """Connects to an address, but requests and checks the certificate of HOST."""

    def __init__(self, address: str, context: ssl.SSLContext) -> None:
        super().__init__(HOST, timeout=30, context=context)
        self._address, self._tls = address, context

    def connect(self) -> None:
        self.sock = self._tls.wrap_socket(socket.create_connection((self._address, 443), 30), server_hostname=HOST)


@pytest.fixture(scope="module")
def connection(
    lab: Lab, namespace: Namespace, tmp_path_factory: pytest.TempPathFactory, needs
) -> Iterator[NamedConnection]:
    """Creates the applications `main` and `next` with an Ingress, and connects to it."""
    needs("openssl")
    directory: Path = tmp_path_factory.mktemp("tls")
    key, certificate = directory / "tls.key", directory / "tls.crt"
    names = ("-subj", f"/CN={HOST}", "-addext", f"subjectAltName=DNS:{HOST}", "-keyout", key, "-out", certificate)
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *names], capture_output=True, check=True
    )
    data = {file.name: base64.b64encode(file.read_bytes()).decode() for file in (key, certificate)}
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "kubernetes.io/tls",
        "metadata": {"name": "tls"},
        "data": data,
    }
    main = ingress("main", "main")
    main["spec"]["tls"] = [{"hosts": [HOST], "secretName": "tls"}]
    applications = [item for name in ("main", "next") for item in (web(name, replicas=1), service(name))]
    canary = ingress("canary", "next", canary="true", canary_weight="10", canary_by_header="X-Canary")
    namespace.apply(secret, *applications, main, canary)
    for name in ("main", "next"):
        namespace.kubectl("rollout", "status", f"deployment/{name}", "--timeout=60s", timeout_s=70)
    address = "{.status.loadBalancer.ingress[0].ip}"
    namespace.kubectl("wait", "ingress/main", f"--for=jsonpath={address}", "--timeout=60s", timeout_s=70)
    found = namespace.kubectl("get", "ingress/main", "-o", f"jsonpath={address}")
    lab.wait_until(lambda: accepts(found, 443), "the address is announced")
    context = ssl.create_default_context(cafile=str(certificate))

    def has_both_releases() -> bool:
        with closing(NamedConnection(found, context)) as new:
            return [fetch(new, X_Canary=value).partition("-")[0] for value in ("never", "always")] == ["main", "next"]

    lab.wait_until(lambda: is_routed(has_both_releases), "the main release and the canary answer", 120)
    with closing(NamedConnection(found, context)) as opened:
        yield opened


def fetch(connection: NamedConnection, **headers: str) -> str:
    """Returns the name of the pod that answered, or nginx's error page. Fails if the certificate is wrong."""
    connection.request("GET", "/", headers={name.replace("_", "-"): value for name, value in headers.items()})
    return connection.getresponse().read().decode().strip()


def test_the_host_has_its_certificate_and_http_is_redirected(connection: NamedConnection) -> None:
    plain = http.client.HTTPConnection(in_url(connection._address), timeout=30)
    plain.request("GET", "/x", headers={"Host": HOST})
    answer = plain.getresponse()
    assert (answer.status, answer.headers["Location"]) == (308, f"https://{HOST}/x")
    plain.close()
    assert fetch(connection, X_Canary="never").startswith("main-")


def test_a_canary_gets_its_share(connection: NamedConnection) -> None:
    answers = Counter(fetch(connection).partition("-")[0] for _ in range(REQUESTS))
    assert {*answers} == {"main", "next"}
    assert 0.07 <= answers["next"] / REQUESTS <= 0.13
    assert {fetch(connection, X_Canary="always").partition("-")[0] for _ in range(20)} == {"next"}
