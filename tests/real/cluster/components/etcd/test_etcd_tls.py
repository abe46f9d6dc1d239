"""etcd with TLS, with curl and etcdctl as clients."""

import os
import subprocess
from collections.abc import Callable

from tests.support.cluster.etcd import tls
from tests.support.cluster.etcd.tls import Certificates
from tests.support.programs.etcd_process import ETCDCTL, WITHIN_S

certificates = tls.certificates
endpoint = tls.endpoint


def test_curl_gets_pages_and_the_gateway(endpoint: str, certificates: Certificates, needs: Callable[..., None]) -> None:
    """curl offers HTTP/2 and HTTP/1.1."""
    needs("curl")
    files = certificates.client
    curl = ["curl", "-sSf", "--cacert", certificates.ca, "--cert", files.cert_file, "--key", files.key_file]
    assert b'"true"' in subprocess.check_output([*curl, f"{endpoint}/health"], timeout=WITHIN_S)
    read = [*curl, f"{endpoint}/v3/kv/range", "-d", '{"key": "YQ=="}']
    assert b'"revision"' in subprocess.check_output(read, timeout=WITHIN_S)


def test_etcdctl_with_a_certificate(endpoint: str, certificates: Certificates, needs: Callable[..., None]) -> None:
    needs("etcdctl")
    argv = [
        *ETCDCTL,
        "--endpoints",
        endpoint,
        "--cacert",
        certificates.ca,
        "--cert",
        certificates.client.cert_file,
        "--key",
        certificates.client.key_file,
    ]
    env = {**os.environ, "ETCDCTL_API": "3"}
    assert (
        subprocess.run([*argv, "put", "k", "v"], env=env, capture_output=True, text=True, timeout=WITHIN_S).stdout
        == "OK\n"
    )
    assert (
        subprocess.run([*argv, "get", "k"], env=env, capture_output=True, text=True, timeout=WITHIN_S).stdout
        == "k\nv\n"
    )


def test_common_name_of_a_certificate_identifies_the_user(
    endpoint: str, certificates: Certificates, needs: Callable[..., None]
) -> None:
    """Must be the last test in this file, because it leaves authentication enabled."""
    needs("etcdctl")
    common = [
        *ETCDCTL,
        "--endpoints",
        endpoint,
        "--cacert",
        certificates.ca,
        "--cert",
        certificates.client.cert_file,
        "--key",
        certificates.client.key_file,
    ]
    env = {**os.environ, "ETCDCTL_API": "3"}

    def ctl(*argv: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*common, *argv], env=env, capture_output=True, text=True, timeout=WITHIN_S)

    for step in (
        ["user", "add", "root", "--no-password"],
        ["user", "add", "client", "--no-password"],
        ["user", "grant-role", "root", "root"],
        ["role", "add", "own"],
        ["role", "grant-permission", "own", "readwrite", "mine"],
        ["user", "grant-role", "client", "own"],
        ["auth", "enable"],
    ):
        assert ctl(*step).returncode == 0, step
    assert ctl("put", "mine", "x").stdout == "OK\n"
    assert "permission denied" in ctl("put", "yours", "x").stderr
    assert "permission denied" in ctl("auth", "disable").stderr
