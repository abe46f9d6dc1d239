"""TLS versions and cipher suites that a server accepts, tested with openssl's client."""

import asyncio
import subprocess
from pathlib import Path
from typing import Any

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.component_base.tls.protocol import TlsProtocol, protocol_of

CBC, GCM = "ECDHE-ECDSA-AES128-SHA", "ECDHE-ECDSA-AES128-GCM-SHA256"


def accepts(directory: Path, protocol: TlsProtocol, *options: str) -> bool:
    key = pki.make_key()
    certificate = pki.issue(
        pki.Spec("localhost", dns_names=("localhost",), usages=("server",)), key, None, Env().clock.now()
    )
    files = TlsFiles(str(directory / "tls.crt"), str(directory / "tls.key"))
    pki.write(Path(files.cert_file), pki.certificate_pem(certificate), pki.CERT_MODE)
    pki.write(Path(files.key_file), pki.key_pem(key), pki.KEY_MODE)

    async def handle(request: Request) -> Response:
        return Response()

    async def main() -> bool:
        server = await serve(handler=handle, host="127.0.0.1", port=0, tls=files, protocol=protocol)
        command = ["openssl", "s_client", "-connect", f"127.0.0.1:{server.port}", *options]
        client = await asyncio.create_subprocess_exec(
            *command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )
        try:
            return await client.wait() == 0
        finally:
            await server.close()

    return asyncio.run(main())


def test_a_server_rejects_cbc_by_default(tmp_path: Path, needs: Any) -> None:
    needs("openssl")
    assert accepts(tmp_path, TlsProtocol(), "-tls1_2", "-cipher", GCM)
    assert not accepts(tmp_path, TlsProtocol(), "-tls1_2", "-cipher", CBC)
    assert accepts(tmp_path, TlsProtocol(), "-tls1_3")


def test_the_flags_select_version_and_suites(tmp_path: Path, needs: Any) -> None:
    needs("openssl")
    assert not accepts(tmp_path, protocol_of("VersionTLS13", []), "-tls1_2")
    named = protocol_of("VersionTLS12", ["TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", "TLS_AES_128_GCM_SHA256"])
    assert accepts(tmp_path, named, "-tls1_2", "-cipher", f"{CBC}:@SECLEVEL=0")
    assert not accepts(tmp_path, named, "-tls1_2", "-cipher", GCM)
