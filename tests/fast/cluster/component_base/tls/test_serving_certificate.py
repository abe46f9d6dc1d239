"""The certificate that a server finds in a folder, or creates there."""

import asyncio
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.component_base.errors import TlsError
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import client_context
from k8sfromscratch.component_base.tls.serving_certificate import find_or_create_certificate

SPEC = pki.Spec("127.0.0.1", dns_names=("localhost",), ip_addresses=("127.0.0.1",), usages=("server",))


def test_a_created_certificate_is_its_own_ca_file_and_is_used_again(tmp_path: Path) -> None:
    async def answer(request: Request) -> Response:
        return Response(200, b"ok")

    async def scenario() -> None:
        files = find_or_create_certificate(tmp_path / "new", "apiserver", SPEC, datetime.now(UTC))
        server = await serve(answer, host="127.0.0.1", port=0, tls=files)
        context = client_context(ca_file=files.cert_file)
        _, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=context)
        writer.close()
        await server.close(0)
        before = Path(files.cert_file).read_bytes()
        assert find_or_create_certificate(tmp_path / "new", "apiserver", SPEC, datetime.now(UTC)) == files
        assert Path(files.cert_file).read_bytes() == before

    asyncio.run(scenario())


def test_half_of_a_pair_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "apiserver.crt").write_text("")
    with pytest.raises(TlsError, match=r"apiserver\.key does not exist: .* must be supplied as a pair"):
        find_or_create_certificate(tmp_path, "apiserver", SPEC, datetime.now(UTC))


def test_a_folder_that_cannot_be_written_is_named(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(TlsError, match=r"cannot be created in .*file: .*; set --cert-dir or --tls-cert-file"):
        find_or_create_certificate(tmp_path / "file", "apiserver", SPEC, datetime.now(UTC))
