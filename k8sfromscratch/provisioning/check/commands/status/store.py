"""Reads the state of etcd's members and the expiry of all certificates, with the files of the provisioner.

The API contains neither. The provisioner stores all certificates in `pki/` next to the kubeconfig, on the machine that
it runs on. On other machines this part of the status is empty.
"""

import asyncio
import json
import ssl
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from cryptography import x509

from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context
from k8sfromscratch.core.etcd.rpc.messages import messages as m
from k8sfromscratch.core.lifecycle.keys import AUTHORITIES, CROSS_CERTIFICATES, PREVIOUS, RETIRED, RETIRING
from k8sfromscratch.core.lifecycle.renewal import EXPIRIES
from k8sfromscratch.storage.channel import Channel, RpcError
from k8sfromscratch.storage.interface import StorageError

ANSWER_S = 5.0
"""Time limit for each member, so that one that is down does not delay the whole status."""


@dataclass(frozen=True, slots=True)
class Member:
    """Member of etcd. `why` describes its problem and is "" if it has none."""

    name: str
    url: str
    version: str = ""
    leader: bool = False
    learner: bool = False
    size_bytes: int = 0
    why: str = ""


@dataclass(frozen=True, slots=True)
class Certificate:
    of: str
    days_left: float


def certificates(pki: Path, now: datetime, *, only_authorities: bool = False) -> list[Certificate]:
    """Returns the certificates in the directory with their remaining days, those that expire first at the beginning.
    Names are relative paths without suffix. Those that a rotation has replaced are left out.
    """
    found = []
    for file in sorted(pki.rglob("*.crt")):
        name = file.relative_to(pki).with_suffix("").as_posix()
        is_replaced = name.startswith((PREVIOUS, RETIRING, RETIRED)) or file.name == CROSS_CERTIFICATES
        if name in AUTHORITIES or not (only_authorities or is_replaced):
            found.append(Certificate(name, days(x509.load_pem_x509_certificate(file.read_bytes()), now)))
    return sorted(found, key=lambda each: each.days_left)


def read_node_certificates(node: Object, now: datetime) -> list[Certificate]:
    """Returns the certificate of a machine that expires first, from the annotation that its renewal writes. The result
    is empty if the annotation is missing or invalid.
    """
    try:
        expiries = json.loads(annotations_of(node)[EXPIRIES])
        end, file = min((parse_time(text), file) for file, text in expiries.items())
    except (KeyError, ValueError, TypeError, AttributeError):
        return []
    return [Certificate(f"{key_of(node)}: {file}", (end - now).total_seconds() / 86400)]


def days(certificate: x509.Certificate, now: datetime) -> float:
    return (certificate.not_valid_after_utc - now).total_seconds() / 86400


async def members(pki: Path, addresses: Sequence[str], *, answer_s: float = ANSWER_S) -> list[Member]:
    """Returns the state of all etcd members. The first master in `addresses` that responds provides the list of
    members, and each member is then queried directly. Raises StorageError if none responds.
    """
    context = client_context(
        ca_file=str(pki / "etcd" / "ca.crt"),
        alpn=("h2",),
        files=TlsFiles(str(pki / "apiserver-etcd-client.crt"), str(pki / "apiserver-etcd-client.key")),
    )
    refused: list[str] = []
    for address in addresses:
        url = f"https://{address}:2379"
        try:
            listed = m.MemberListResponse.FromString(await _call(url, context, "Cluster/MemberList", b"", answer_s))
        except (RpcError, StorageError, OSError, TimeoutError) as error:
            refused.append(f"{url}: {_describe_error(error, answer_s)}")
            continue
        return list(
            await asyncio.gather(
                *(_member(each.name, each.ID, list(each.clientURLs), context, answer_s) for each in listed.members)
            )
        )
    raise StorageError("; ".join(refused) or "the address of no master is known")


async def _member(name: str, identifier: int, urls: list[str], context: ssl.SSLContext, answer_s: float) -> Member:
    if not urls:
        return Member(name or f"{identifier:x}", "", why="it has not started yet")
    try:
        status = m.StatusResponse.FromString(await _call(urls[0], context, "Maintenance/Status", b"", answer_s))
    except (RpcError, StorageError, OSError, TimeoutError) as error:
        return Member(name, urls[0], why=_describe_error(error, answer_s))
    return Member(
        name,
        urls[0],
        status.version,
        status.leader == identifier,
        status.isLearner,
        status.dbSize,
        "; ".join(status.errors),
    )


async def _call(url: str, context: ssl.SSLContext, method: str, message: bytes, answer_s: float) -> bytes:
    channel = Channel([url], context)
    try:
        async with asyncio.timeout(answer_s):
            return await channel.call(f"/etcdserverpb.{method}", message)
    finally:
        await channel.close()


def _describe_error(error: Exception, answer_s: float) -> str:
    return f"it did not answer within {answer_s:g} s" if isinstance(error, TimeoutError) else str(error)
