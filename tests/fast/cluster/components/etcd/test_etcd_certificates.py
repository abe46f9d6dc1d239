"""Renewed certificates are used for the next connection without a restart, and open connections continue."""

import asyncio
import logging
from pathlib import Path
from typing import cast

import pytest

from k8sfromscratch.components.etcd.certificates import create_client_context, create_server_context
from k8sfromscratch.components.etcd.peer_link import connect
from tests.support.cluster.etcd.certificates import Issuer


def test_member_sends_its_renewed_certificate_to_other_members(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    issuer, seen = Issuer(tmp_path), list[str]()
    serials = [issuer.renew()]

    class Listener(asyncio.Protocol):
        def connection_made(self, transport: asyncio.BaseTransport) -> None:
            seen.append(transport.get_extra_info("ssl_object").getpeercert()["serialNumber"])
            cast("asyncio.Transport", transport).close()

    async def main() -> None:
        tls = create_client_context(issuer.files, ca_file=issuer.ca)
        server_side = create_server_context(issuer.files, client_ca_file=issuer.ca, require_client=True)
        server = await asyncio.get_running_loop().create_server(Listener, "127.0.0.1", 0, ssl=server_side)
        url = f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"

        async def meet() -> None:
            link = await connect(url, tls())
            await link.lost
            link.close()

        await meet()
        serials.append(issuer.renew())
        await meet()
        Path(issuer.files.cert_file).unlink()
        await meet()
        server.close()
        await server.wait_closed()

    with caplog.at_level(logging.ERROR):
        asyncio.run(main())
    assert [int(serial, 16) for serial in seen] == [serials[0], serials[1], serials[1]]
    assert "does not exist" in caplog.text


def test_no_tls_without_certificates(tmp_path: Path) -> None:
    issuer = Issuer(tmp_path)
    context = create_client_context(None, ca_file=issuer.ca)()
    assert context is not None and len(context.get_ca_certs()) == 1
