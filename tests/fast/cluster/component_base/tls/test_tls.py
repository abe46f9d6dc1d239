"""Trust in certificates: a CA file can contain a root CA, an intermediate CA, or the server's own certificate."""

import asyncio
import ssl
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context

NOW = datetime.now(UTC)


def create_authority(name: str, signer: pki.Authority | None) -> pki.Authority:
    key = pki.make_key()
    return pki.Authority(pki.issue(pki.Spec(name, usages=(), ca=True), key, signer, NOW), key)


@pytest.mark.parametrize("trusted", ["root", "intermediate", "server", "other"])
def test_each_certificate_of_the_chain_can_be_trusted(tmp_path: Path, trusted: str) -> None:
    root = create_authority("root", None)
    intermediate = create_authority("intermediate", root)
    key = pki.make_key()
    server = pki.issue(pki.Spec("server", ip_addresses=("127.0.0.1",), usages=("server",)), key, intermediate, NOW)
    certificates = {
        "root": root.certificate,
        "intermediate": intermediate.certificate,
        "server": server,
        "other": create_authority("root", None).certificate,
    }
    files = TlsFiles(str(tmp_path / "server.crt"), str(tmp_path / "server.key"))
    Path(files.cert_file).write_bytes(pki.certificate_pem(server) + pki.certificate_pem(intermediate.certificate))
    Path(files.key_file).write_bytes(pki.key_pem(key))

    async def answer(request: Request) -> Response:
        return Response(200, b"ok")

    async def connect() -> None:
        listener = await serve(answer, host="127.0.0.1", port=0, tls=files)
        try:
            context = client_context(ca_data=pki.certificate_pem(certificates[trusted]))
            _, writer = await asyncio.open_connection("127.0.0.1", listener.port, ssl=context)
            writer.close()
        finally:
            await listener.close(0)

    if trusted == "other":
        with pytest.raises(ssl.SSLCertVerificationError):
            asyncio.run(connect())
    else:
        asyncio.run(connect())
