"""Reads from the etcd cluster that a master's apiserver uses, ours or upstream's.

Endpoints and certificates come from the apiserver's unit. The machine tool contains this module, too, so it imports
only modules that `machine_tool.packing` lists.
"""

import hashlib
import os
import re
import shlex
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import grpc

from k8sfromscratch.core.protocols.etcd.messages import messages as m

CALL_S = 10.0
"""Longer than an election, so that a member without a response has no quorum."""
SNAPSHOT_S = 1800.0
PAGE_KEYS = 5000
OBJECTS = b"/registry/"
OBJECTS_END = b"/registry0"
AUTHORITY = b"/registry/configmaps/kube-system/kube-root-ca.crt"
_DIGEST_BYTES = hashlib.sha256().digest_size


class Access(NamedTuple):
    """How the apiserver reaches etcd. Certificates and the key are in PEM, or empty."""

    endpoints: list[str]
    ca: str = ""
    certificate: str = ""
    key: str = ""
    encryption_file: str = ""


class EtcdError(Exception):
    """etcd or its certificates cannot be used. The message names the endpoint or file."""


def read_access(unit: Path) -> Access:
    """Reads the flags in the apiserver's unit. Raises OSError, EtcdError."""
    command = re.search(r"^ExecStart=(.*)$", unit.read_text().replace("\\\n", " "), re.MULTILINE)
    flags = dict(word.split("=", 1) for word in shlex.split(command[1] if command else "") if "=" in word)
    if "--etcd-servers" not in flags:
        raise EtcdError(f"{unit} has no flag --etcd-servers")
    ca, certificate, key = (
        Path(flags[name]).read_text() if flags.get(name) else ""
        for name in ("--etcd-cafile", "--etcd-certfile", "--etcd-keyfile")
    )
    return Access(
        flags["--etcd-servers"].split(","), ca, certificate, key, flags.get("--encryption-provider-config", "")
    )


@contextmanager
def connect(endpoint: str, access: Access) -> Iterator[Any]:
    """Yields a gRPC channel. Raises EtcdError if a call in the block fails."""
    url = urlsplit(endpoint)
    settings = [("grpc.enable_http_proxy", 0), ("grpc.max_receive_message_length", -1)]
    if url.scheme == "https":
        ca, key, certificate = (text.encode() or None for text in (access.ca, access.key, access.certificate))
        channel = grpc.secure_channel(url.netloc, grpc.ssl_channel_credentials(ca, key, certificate), settings)
    else:
        channel = grpc.insecure_channel(url.netloc, settings)
    try:
        with channel:
            yield channel
    except grpc.RpcError as error:
        raise EtcdError(f"{endpoint}: {error.details()}") from error


def call(channel: Any, method: str, request: Any, response: Any, timeout_s: float = CALL_S) -> Any:
    return response.FromString(channel.unary_unary(f"/etcdserverpb.{method}")(request.SerializeToString(), timeout_s))


def read_status(access: Access) -> list[dict[str, Any]]:
    """Returns `endpoint`, `cluster_id`, `revision` and `has_quorum` of the members that respond, the best source of a
    snapshot first. Raises EtcdError if no member responds.
    """

    def ask(endpoint: str) -> dict[str, Any] | EtcdError:
        found: dict[str, Any] = {}
        try:
            with connect(endpoint, access) as channel:
                header = call(channel, "Maintenance/Status", m.StatusRequest(), m.StatusResponse).header
                found |= {"endpoint": endpoint, "cluster_id": header.cluster_id, "revision": header.revision}
                # After this linearizable read, the member has applied all acknowledged writes.
                call(channel, "KV/Range", m.RangeRequest(key=OBJECTS), m.RangeResponse)
        except EtcdError as error:
            return found | {"has_quorum": False} if found else error
        return found | {"has_quorum": True}

    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(ask, access.endpoints))
    members = [answer for answer in answers if isinstance(answer, dict)]
    if not members:
        raise EtcdError("no member of etcd responds: " + "; ".join(map(str, answers)))
    with_quorum = [member for member in members if member["has_quorum"]]
    return with_quorum or sorted(members, key=lambda member: -member["revision"])


def find_healthy_member(access: Access) -> dict[str, Any]:
    """Returns the status of a member that has a quorum. Raises EtcdError."""
    member = read_status(access)[0]
    if not member["has_quorum"]:
        raise EtcdError(f"{member['endpoint']}: etcd has no quorum, or does not allow this client to read")
    return member


def save_snapshot(file: Path, endpoint: str, access: Access) -> None:
    """Writes a snapshot that only its owner can read, and compares its checksum. Raises EtcdError, OSError."""
    digest = hashlib.sha256()
    tail = b""
    with (
        open(file, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as output,
        connect(endpoint, access) as channel,
    ):
        for message in channel.unary_stream("/etcdserverpb.Maintenance/Snapshot")(b"", SNAPSHOT_S):
            blob = m.SnapshotResponse.FromString(message).blob
            output.write(blob)
            tail += blob
            digest.update(tail[:-_DIGEST_BYTES])
            tail = tail[-_DIGEST_BYTES:]
    if digest.digest() != tail:
        raise EtcdError(f"{endpoint}: the snapshot does not match its checksum")


def read_content(access: Access) -> dict[str, Any]:
    """Returns `cluster_id`, `objects`, `digest` and `authority` (PEM, or ""). Raises EtcdError.

    Two stores with the same digest have the same revision of each object. Events and the apiservers' leases are left
    out, because they expire while no apiserver runs.
    """
    member = find_healthy_member(access)
    digest = hashlib.sha256()
    objects = 0
    request = m.RangeRequest(key=OBJECTS, range_end=OBJECTS_END, limit=PAGE_KEYS, keys_only=True)
    with connect(member["endpoint"], access) as channel:
        while True:
            page = call(channel, "KV/Range", request, m.RangeResponse)
            for kv in page.kvs:
                if not kv.key.startswith((OBJECTS + b"events/", OBJECTS + b"masterleases/")):
                    digest.update(b"%b %d\n" % (kv.key, kv.mod_revision))
                    objects += 1
            if not page.more:
                break
            request.key = page.kvs[-1].key + b"\0"
            request.revision = request.revision or page.header.revision
        stored = call(channel, "KV/Range", m.RangeRequest(key=AUTHORITY), m.RangeResponse).kvs
    text = stored[0].value.decode(errors="replace").replace("\\n", "\n") if stored else ""
    authority = "\n".join(re.findall(r"(?s)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", text))
    return {
        "cluster_id": member["cluster_id"],
        "objects": objects,
        "digest": digest.hexdigest(),
        "authority": authority,
    }
