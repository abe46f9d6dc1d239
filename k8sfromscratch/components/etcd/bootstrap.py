"""Determines the identity of a starting member: its member ID, its cluster ID and the first members.

    the data directory has an identity     the member keeps it and ignores the flags --initial-…
    --initial-cluster-state=new            all members derive the same IDs from --initial-cluster
    --initial-cluster-state=existing       the member asks the others which ID it received when it was added

A member that lost its data directory must not bootstrap the cluster again, because it could vote twice in one term.
With the state "new" it therefore asks the other members first whether they already know it.
"""

import asyncio
import logging
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from google.protobuf.message import DecodeError

from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.components.etcd import peer_messages as wire
from k8sfromscratch.components.etcd.certificates import ClientTls
from k8sfromscratch.components.etcd.config import EtcdFlags
from k8sfromscratch.components.etcd.engine.group import MemberInfo
from k8sfromscratch.components.etcd.initial import (
    InitialClusterError,
    Urls,
    check_own_part,
    cluster_id,
    member_id,
    same_members,
)
from k8sfromscratch.components.etcd.peer_link import PeerRefused, connect
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.storage.interface import Unavailable

log = logging.getLogger(__name__)

ASK_S = 2.0
"""How long to wait for another member's list of members."""


@dataclass(frozen=True, slots=True)
class Identity:
    member: int
    cluster: int
    first_members: tuple[MemberInfo, ...] = ()
    """The members of a new cluster. Empty if the cluster exists."""
    others: tuple[MemberInfo, ...] = ()
    """The other members of a cluster that this member joins. It responds to them before it has read the members from
    its log.
    """


@dataclass(frozen=True, slots=True)
class Existing:
    """A running cluster, as one of its members describes it."""

    cluster: int
    members: tuple[MemberInfo, ...]


async def begin(flags: EtcdFlags, tls: ClientTls) -> Identity:
    """Returns the identity of a member with an empty data directory. `tls` is for connections to the others. Raises
    StartError.
    """
    cluster = flags.members
    try:
        check_own_part(flags.name, flags.initial_advertise_peer_urls, cluster)
        if flags.initial_cluster_state == "existing":
            return await _join(flags.name, cluster, tls)
        return await _derive_identity(flags.name, cluster, flags.initial_cluster_token, tls)
    except InitialClusterError as error:
        raise StartError(str(error)) from error


async def _derive_identity(name: str, cluster: Mapping[str, Urls], token: str, tls: ClientTls) -> Identity:
    """Derives the IDs of a new cluster. Raises StartError, InitialClusterError."""
    ids = {each: member_id(urls, token) for each, urls in cluster.items()}
    if len(set(ids.values())) < len(ids):
        raise InitialClusterError("two members of --initial-cluster have the same peer URLs")
    others = [url for each, urls in cluster.items() if each != name for url in urls]
    for existing in await asyncio.gather(*(_fetch_members(url, tls) for url in others), return_exceptions=True):
        if isinstance(existing, Existing) and any(
            each.id == ids[name] and each.client_urls for each in existing.members
        ):
            raise StartError(
                f"member {ids[name]:x} has already been bootstrapped: its data directory was lost; remove it from the"
                " cluster and add it again"
            )
        if isinstance(existing, BaseException) and not isinstance(existing, Unavailable | PeerRefused):
            raise existing
    first = tuple(MemberInfo(ids[each], each, urls) for each, urls in cluster.items())
    return Identity(ids[name], cluster_id(ids.values()), first)


async def _join(name: str, cluster: Mapping[str, Urls], tls: ClientTls) -> Identity:
    """Asks the other members for this member's ID. Raises StartError, InitialClusterError.

    It tries all members, because one that lags may not know this member yet.
    """
    reason: Exception | None = None
    for url in [url for each, urls in cluster.items() if each != name for url in urls]:
        try:
            existing = await _fetch_members(url, tls)
            ids = same_members(cluster, {each.id: each.peer_urls for each in existing.members})
            others = tuple(each for each in existing.members if each.id != ids[name])
            log.info("joining cluster %x as member %x", existing.cluster, ids[name])
            return Identity(ids[name], existing.cluster, others=others)
        except (Unavailable, PeerRefused) as error:
            log.warning("cannot get the members of the cluster from %s: %s", url, error)
            reason = reason or error
        except InitialClusterError as error:
            reason = error
    if isinstance(reason, InitialClusterError):
        raise reason
    raise StartError(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"
        f" ({reason or 'there are none'})"
    )


async def _fetch_members(url: str, tls: ClientTls) -> Existing:
    """Asks the member at `url` for the members of its cluster. Raises Unavailable, PeerRefused."""
    link = await connect(url, tls())
    try:
        answer = wire.pb.Members.FromString(await link.request(wire.MEMBERS, b"", (), ASK_S))
        return Existing(answer.cluster_id, tuple(read_member(m.Member.FromString(raw)) for raw in answer.members))
    except DecodeError as error:
        raise Unavailable(f"cannot decode the response of {url}: {error}") from error
    finally:
        link.close()


def read_member(member: Any) -> MemberInfo:
    """Converts etcd's message Member."""
    return MemberInfo(member.ID, member.name, tuple(member.peerURLs), tuple(member.clientURLs), member.isLearner)


def member_messages(members: Iterable[MemberInfo]) -> list[Any]:
    """Converts members to etcd's messages, sorted by ID (the order of `member list`)."""
    return [
        m.Member(
            ID=each.id, name=each.name, peerURLs=each.peer_urls, clientURLs=each.client_urls, isLearner=each.is_learner
        )
        for each in sorted(members, key=lambda each: each.id)
    ]
