"""Reads the state of the cluster for a bug report. Runs on a master.

    objects    resource → list of objects
    secrets    the values of all Secrets in base64, which the control host removes from the report; null if unknown
    problems   what could not be read

Secrets also come from etcd's file, which has earlier versions, and is readable while the cluster is broken.
"""

import base64
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

import yaml

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.api import Api, connect
from k8sfromscratch.machine_tool.errors import ApiFailure, ToolError
from k8sfromscratch.machine_tool.main import call_in_child

ENCRYPTION = Path(layout.ENCRYPTION)
DATABASE = Path(layout.ETCD_DATA, "db")
RESOURCES = {
    "/api/v1": "nodes namespaces pods events services persistentvolumes persistentvolumeclaims",
    "/apis/apps/v1": "deployments daemonsets statefulsets replicasets",
    "/apis/batch/v1": "jobs",
    "/apis/discovery.k8s.io/v1": "endpointslices",
    "/apis/coordination.k8s.io/v1": "leases",
    "/apis/networking.k8s.io/v1": "ingresses networkpolicies",
    "/apis/policy/v1": "poddisruptionbudgets",
    "/apis/storage.k8s.io/v1": "storageclasses",
    "/apis/apiregistration.k8s.io/v1": "apiservices",
}
_HEADER_BYTES = 36
"""Before the key in a value of `components.etcd.disk.lmdb_backend`. Its last four bytes are the key's length."""


def list_objects(api: Api, path: str) -> list[Any]:
    items = list[Any]()
    token = ""
    while True:
        page = api.request("GET", f"{path}?limit=500&continue={quote(token)}")
        items += page["items"] or []
        if not (token := page["metadata"].get("continue")):
            return items


def read_stored_secrets(database: Path = DATABASE, encryption: Path = ENCRYPTION) -> Iterator[Any]:
    """Yields all versions of the Secrets in etcd's file. It works if etcd is stopped or has no quorum.

    It skips versions from before a rotation, whose key the master no longer uses.
    """
    import lmdb
    from nacl.secret import SecretBox

    boxes = {
        key["name"].encode(): SecretBox(base64.b64decode(key["secret"]))
        for resource in yaml.safe_load(encryption.read_text())["resources"]
        for provider in resource["providers"]
        for key in provider.get("secretbox", {}).get("keys", ())
    }
    # A lock file that root creates would keep etcd from starting.
    with lmdb.open(str(database), readonly=True, lock=(database / "lock.mdb").exists(), max_dbs=4) as env:
        values = env.open_db(b"values", create=False)
        with env.begin(db=values) as transaction:
            for raw in transaction.cursor().iternext(keys=False):
                if raw.startswith(b"/registry/secrets/", _HEADER_BYTES):
                    value = raw[_HEADER_BYTES + int.from_bytes(raw[_HEADER_BYTES - 4 : _HEADER_BYTES], "big") :]
                    if value.startswith(b"k8s:enc:"):
                        *_, name, sealed = value.split(b":", 5)
                        value = boxes[name].decrypt(sealed) if name in boxes else b""
                    if value:
                        yield json.loads(value)


def list_values(secrets: Any) -> list[str]:
    """The namespace and the CA in the Secret of a service account are public."""
    return sorted(
        {
            value
            for secret in secrets
            for key, value in (secret.get("data") or {}).items()
            if secret.get("type") != "kubernetes.io/service-account-token" or key == "token"
        }
    )


def list_stored_values() -> list[str]:
    return list_values(read_stored_secrets())


def read() -> dict[str, Any]:
    objects: dict[str, Any] = {}
    sources = []
    problems = []
    try:
        api = connect()
        sources.append(list_values(list_objects(api, "/api/v1/secrets")))
        for root, names in RESOURCES.items():
            for name in names.split():
                try:
                    objects[name] = list_objects(api, f"{root}/{name}")
                except ApiFailure as error:
                    problems.append(f"{name} were not read: {error}")
    except Exception as error:
        problems.append(f"the apiserver does not respond: {error}")
    try:
        sources.append(call_in_child("cluster_state.list_stored_values"))
    except ToolError as error:
        if not sources:
            problems.append(f"etcd's file was not read: {error}")
    secrets = [value for source in sources for value in source] if sources else None
    return {"objects": objects, "secrets": secrets, "problems": problems}
