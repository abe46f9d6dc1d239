"""A backup of a small cluster, made by the program of the masters from a real etcd."""

import asyncio
import base64
import json
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.backup import archive
from k8sfromscratch.components.backup.app import back_up
from k8sfromscratch.components.backup.config import BackupFlags
from k8sfromscratch.core.lifecycle.keys import KeySet, format_key_set
from k8sfromscratch.core.protocols.etcd.types import DeleteOp
from k8sfromscratch.provisioning.model.decisions.restored_keys import IDENTITY
from k8sfromscratch.storage.remote import RemoteStorage
from tests.support.programs.etcd_process import EtcdProcess

PASSWORD = b"a password in a Secret"
ENCRYPTION = """
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers: [{secretbox: {keys: [{name: key1, secret: %s}]}}]
"""


@dataclass(frozen=True)
class Source:
    etcd: EtcdProcess
    flags: BackupFlags
    identity: Path
    encryption: Path
    backup: Path


async def create(client: Client, path: str, name: str, **fields: object) -> None:
    body = json.dumps({"metadata": {"name": name}, **fields}).encode()
    reply = await client.raw("POST", path, headers={"content-type": "application/json"}, body=body)
    assert reply.status == 201, reply


async def fill(endpoint: str, encryption: Path) -> None:
    storage = RemoteStorage([endpoint])
    server = embedded(storage, Env(), signing_key=pki.make_key(), encryption_provider_config=str(encryption))
    await server.start()
    try:
        client, default = server.loopback, "/api/v1/namespaces/default"
        await create(client, f"{default}/secrets", "db", data={"password": base64.b64encode(PASSWORD).decode()})
        await create(client, f"{default}/serviceaccounts", "default")
        for node in ("master-1", "worker-1"):
            await create(client, "/api/v1/nodes", node)
            spec = {"nodeName": node, "containers": [{"name": "web", "image": "web"}]}
            await create(client, f"{default}/pods", f"on-{node}", spec=spec)
    finally:
        await server.stop()
        await storage.txn([], [DeleteOp(b"/registry/priorityclasses/", b"/registry/priorityclasses0")])
        await storage.close()


@pytest.fixture(scope="package")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Source]:
    folder = tmp_path_factory.mktemp("source")
    identity, recipient = archive.create_identity()
    description = {
        "cluster": "shop",
        "settings": {"service_cidr": "10.96.0.0/12"},
        "masters": {"master-1": "192.0.2.11"},
        "workers": {"worker-1": "192.0.2.21"},
    }
    with EtcdProcess(folder / "etcd") as etcd:
        texts = {
            "identity": identity,
            "encryption": ENCRYPTION % base64.b64encode(b"k" * 32).decode(),
            "description": json.dumps(description),
            "keys": format_key_set(KeySet("c", files=dict.fromkeys(("ca.crt", *IDENTITY), "a private key"))),
            "cluster": "name: shop\n",
            "unit": (
                f"[Service]\nExecStart=apiserver \\\n    --etcd-servers=http://127.0.0.1:1,http://{etcd.endpoint} \\\n"
                f"    --encryption-provider-config={folder}/encryption\n"
            ),
        }
        for name, text in texts.items():
            (folder / name).write_text(text)
        asyncio.run(fill(etcd.endpoint, folder / "encryption"))
        flags = BackupFlags(
            node_name="master-1",
            recipients=[recipient],
            destination=str(folder / "backups"),
            apiserver_unit=str(folder / "unit"),
            **{f"{name}_file": str(folder / name) for name in ("description", "keys", "cluster")},
        )
        name = back_up(flags, lambda: datetime(2027, 1, 1, tzinfo=UTC))
        yield Source(etcd, flags, folder / "identity", folder / "encryption", folder / "backups" / name)
