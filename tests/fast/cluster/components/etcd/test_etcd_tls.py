"""etcd with TLS: only clients with a certificate of the CA are accepted."""

import asyncio
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch.component_base.tls.contexts import client_context
from k8sfromscratch.core.protocols.etcd.types import PutOp, RangeOp
from k8sfromscratch.storage.interface import Unavailable
from k8sfromscratch.storage.remote import RemoteStorage
from tests.support.cluster.etcd.tls import Certificates, certificates, endpoint

__all__ = ["certificates", "endpoint"]


def test_client_with_a_certificate_can_write(endpoint: str, certificates: Certificates) -> None:
    async def main() -> None:
        storage = RemoteStorage(
            [endpoint], client_context(ca_file=certificates.ca, files=certificates.client, alpn=("h2",))
        )
        await storage.txn([], [PutOp(b"a", b"1")])
        assert [kv.value for kv in (await storage.range(RangeOp(b"a"))).kvs] == [b"1"]
        await storage.close()

    asyncio.run(main())


def test_client_with_a_certificate_reads_the_quota(endpoint: str, certificates: Certificates) -> None:
    async def main() -> None:
        create_context = partial(client_context, ca_file=certificates.ca, files=certificates.client)
        storage = RemoteStorage([endpoint], create_context(alpn=("h2",)), create_context())
        await storage.range(RangeOp(b"a"))  # waits for the election
        assert (await storage.maintenance.measure()).quota_bytes == 2 * 1024**3
        await storage.close()

    asyncio.run(main())


@pytest.mark.parametrize("who", ["nobody", "stranger"])
def test_clients_without_a_valid_certificate_are_rejected(who: str, endpoint: str, certificates: Certificates) -> None:
    async def main() -> None:
        files = certificates.stranger if who == "stranger" else None
        storage = RemoteStorage([endpoint], client_context(ca_file=certificates.ca, files=files, alpn=("h2",)))
        with pytest.raises(Unavailable):
            await storage.range(RangeOp(b"a"))
        await storage.close()

    asyncio.run(main())


def test_client_rejects_a_server_of_another_ca(endpoint: str, certificates: Certificates) -> None:
    async def main() -> None:
        other = str(Path(certificates.ca).with_name("other.crt"))
        storage = RemoteStorage([endpoint], client_context(ca_file=other, files=certificates.client, alpn=("h2",)))
        with pytest.raises(Unavailable, match="CERTIFICATE_VERIFY_FAILED"):
            await storage.range(RangeOp(b"a"))
        await storage.close()

    asyncio.run(main())
