"""Renewed certificates are used for the next connection without a restart, and open connections continue."""

import asyncio
import signal
import ssl
import subprocess
import sys
from pathlib import Path

from cryptography import x509

from k8sfromscratch.component_base.tls.contexts import client_context
from k8sfromscratch.core.protocols.etcd.types import PutOp, RangeOp
from k8sfromscratch.storage.remote import RemoteStorage
from tests.support.cluster.etcd.certificates import Issuer
from tests.support.programs.ports import free_port


def shown(port: int) -> int:
    """Returns the serial number of a server's certificate."""
    return x509.load_pem_x509_certificate(ssl.get_server_certificate(("127.0.0.1", port)).encode()).serial_number


def test_new_connections_get_the_renewed_certificate_and_open_ones_continue(tmp_path: Path) -> None:
    issuer = Issuer(tmp_path)
    first, client, peer = issuer.renew(), free_port(), free_port()
    cert, key = issuer.files.cert_file, issuer.files.key_file
    argv = [sys.executable, "-m", "k8sfromscratch.components.etcd", f"--data-dir={tmp_path / 'data'}"]
    argv += [f"--listen-client-urls=https://127.0.0.1:{client}", f"--cert-file={cert}", f"--key-file={key}"]
    argv += [f"--listen-peer-urls=https://127.0.0.1:{peer}", f"--peer-cert-file={cert}", f"--peer-key-file={key}"]
    argv += [
        f"--trusted-ca-file={issuer.ca}",
        "--client-cert-auth",
        f"--peer-trusted-ca-file={issuer.ca}",
        "--peer-client-cert-auth",
    ]
    process = subprocess.Popen(argv, stderr=subprocess.PIPE, text=True)
    assert process.stderr is not None
    assert any("serving clients" in line for line in process.stderr)

    async def use() -> None:
        storage = RemoteStorage(
            [f"https://127.0.0.1:{client}"], client_context(ca_file=issuer.ca, files=issuer.files, alpn=("h2",))
        )
        await storage.txn([], [PutOp(b"a", b"1")])
        assert shown(client) == shown(peer) == first
        second = issuer.renew()
        assert shown(client) == shown(peer) == second != first
        assert (await storage.range(RangeOp(b"a"))).count == 1
        Path(key).write_text("no key")
        assert shown(client) == shown(peer) == second
        third = issuer.renew()
        assert shown(client) == shown(peer) == third
        again = RemoteStorage(
            [f"https://127.0.0.1:{client}"], client_context(ca_file=issuer.ca, files=issuer.files, alpn=("h2",))
        )
        assert (await again.range(RangeOp(b"a"))).count == (await storage.range(RangeOp(b"a"))).count == 1
        await again.close()
        await storage.close()

    try:
        asyncio.run(use())
    finally:
        process.send_signal(signal.SIGTERM)
        _, errors = process.communicate(timeout=60)
    assert process.returncode == 0 and "Traceback" not in errors, errors
    assert (
        errors.count("now using the new certificate") == 4 and errors.count("keeping the previous certificate") == 2
    ), "each port logs each change once"
