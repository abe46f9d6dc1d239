"""The etcd server process: starts the storage engine, the peer and client ports and the background tasks.

The modules `services`, `cluster`, `maintenance`, `leasing`, `auth` and `queues` implement the API. A member starts in
this order:

    1. find out its identity (`bootstrap`)
    2. open the storage engine on the data directory
    3. connect to the other members and accept their connections
    4. wait for a leader, then publish this member's name and client URLs
    5. serve clients

A client therefore never reaches a member that has not caught up since its start. The metrics port responds from step 3
on.
"""

import asyncio
import contextlib
import logging
import ssl
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from k8sfromscratch.component_base import memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import Fatal, StartError
from k8sfromscratch.component_base.http.listening import Listener, create_server
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.components.etcd import bootstrap, corruption
from k8sfromscratch.components.etcd.auth import AuthServices
from k8sfromscratch.components.etcd.budget import PortBudget
from k8sfromscratch.components.etcd.certificates import Certificates, ClientTls
from k8sfromscratch.components.etcd.cluster import ClusterServices
from k8sfromscratch.components.etcd.compactor import run_compactions
from k8sfromscratch.components.etcd.config import EtcdFlags
from k8sfromscratch.components.etcd.connection import ClientConnection
from k8sfromscratch.components.etcd.disk.wal import WalError
from k8sfromscratch.components.etcd.engine.data_directory import identity
from k8sfromscratch.components.etcd.engine.engine import QUOTA_BYTES, Engine
from k8sfromscratch.components.etcd.engine.group import (
    BadTransferee,
    Group,
    MemberInfo,
    MemberRemoved,
    NotLeader,
    TransferTimedOut,
)
from k8sfromscratch.components.etcd.engine.lessor import CHECKPOINT_EVERY_S
from k8sfromscratch.components.etcd.gate import Gate
from k8sfromscratch.components.etcd.gateway import Gateway
from k8sfromscratch.components.etcd.leasing import Leasing
from k8sfromscratch.components.etcd.maintenance import MaintenanceServices
from k8sfromscratch.components.etcd.member import Member
from k8sfromscratch.components.etcd.metrics import EtcdCollector, create_registry
from k8sfromscratch.components.etcd.pages import Pages
from k8sfromscratch.components.etcd.peer_service import MESSAGE_MAX_BYTES, PeerService
from k8sfromscratch.components.etcd.peers import Peers
from k8sfromscratch.components.etcd.queues import QueueServices
from k8sfromscratch.components.etcd.rpc_metrics import RpcStats
from k8sfromscratch.components.etcd.services import KvServices
from k8sfromscratch.components.etcd.watch import WatchHub
from k8sfromscratch.storage.interface import DiskFailed, StorageError, Unavailable

log = logging.getLogger(__name__)

ENVELOPE_BYTES = 512 * 1024
"""Allowance for the encoding around the largest request. The value is etcd's."""
PUBLISH_AGAIN_S = 0.1


async def run(flags: EtcdFlags, env: Env) -> None:
    memory.tune()
    try:
        tls = Certificates(flags)
        own = await _find_identity(flags, tls.peer_client)
        peers = Peers(own.member, own.cluster, flags.initial_advertise_peer_urls, tls.peer_client, env.clock)
        group = Group(
            member_id=own.member,
            cluster_id=own.cluster,
            first_members=own.first_members,
            transport=peers,
            heartbeat_s=flags.heartbeat_interval / 1000,
            election_s=flags.election_timeout / 1000,
            catch_up_entries=flags.snapshot_count,
            pre_vote=flags.pre_vote,
            lease_checkpoint_s=CHECKPOINT_EVERY_S if flags.experimental_enable_lease_checkpoint else 0.0,
            alone_from_now=flags.force_new_cluster,
        )
        engine = await Engine.open(
            Path(flags.data_dir),
            env,
            quota_bytes=flags.quota_backend_bytes or QUOTA_BYTES,
            group=group,
            wal_dir=Path(flags.wal_dir) if flags.wal_dir else None,
            sync=not flags.unsafe_no_fsync,
            reserved_bytes=flags.reserved_disk_bytes,
        )
    except (WalError, TlsError, StorageError) as error:
        raise StartError(str(error)) from error
    memory.tune()  # again, because the engine has loaded the index of all keys
    peers.attach(engine.peers)
    for other in own.others:
        peers.record_contact(other.id, other.peer_urls)
    server = _Server(flags, env, tls, engine, peers, group)
    try:
        await server.run()
    except* MemberRemoved as removed:
        log.error("%s: the data directory %s is no longer of use", removed.exceptions[0], flags.data_dir)
    except* DiskFailed as failed:
        raise Fatal(
            f"{_first_error(failed)}; acknowledged writes are in {flags.data_dir} and available after the next start"
        ) from failed
    finally:
        await server.close()
        await engine.close()


def _first_error(group: BaseExceptionGroup[DiskFailed]) -> BaseException:
    """Returns one error of the group. All of them report the same failure, which several tasks noticed."""
    error: BaseException = group
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error


async def _find_identity(flags: EtcdFlags, tls: ClientTls) -> bootstrap.Identity:
    """Returns the identity in the data directory, or a new one. Raises StartError, StorageError."""
    known = await asyncio.to_thread(identity, Path(flags.data_dir))
    if known is None and flags.force_new_cluster:
        # Otherwise a misspelled directory, or the flag on several members, would silently create new clusters.
        raise StartError(f"--force-new-cluster needs the data of an existing member, and {flags.data_dir} has none")
    if known is None:
        return await bootstrap.begin(flags, tls)
    log.info(
        "member %x of cluster %x restarts; it ignores the flags --initial-…",
        known.member_id,
        known.cluster_id,
    )
    return bootstrap.Identity(known.member_id, known.cluster_id)


@dataclass(frozen=True)
class _Listening:
    urls: Sequence[str]
    make: Callable[[], ClientConnection]
    tls: ssl.SSLContext | None
    clients: str


class _Server:
    """A running etcd member: its gRPC services, ports and tasks."""

    def __init__(
        self, flags: EtcdFlags, env: Env, tls: Certificates, engine: Engine, peers: Peers, group: Group
    ) -> None:
        self._flags, self._env, self._engine, self._peers = flags, env, engine, peers
        self._member = member = Member(
            engine,
            env,
            member_id=group.member_id,
            cluster_id=group.cluster_id,
            client_cert_auth=flags.client_cert_auth,
            token_ttl_s=flags.auth_token_ttl,
            request_max_bytes=flags.max_request_bytes,
            txn_ops_max=flags.max_txn_ops,
        )
        kv = KvServices(member)
        self._hub = kv.hub
        self._auth = AuthServices(member, bcrypt_cost=flags.bcrypt_cost)
        maintenance = MaintenanceServices(member, Path(flags.data_dir))
        leasing = Leasing(member, peers, election_s=group.election_s, request_timeout_s=group.request_timeout_s)
        cluster = ClusterServices(
            member,
            peers,
            token=flags.initial_cluster_token,
            strict=flags.strict_reconfig_check,
            learners_max=flags.experimental_max_learners,
            election_s=group.election_s,
            request_timeout_s=group.request_timeout_s,
        )
        service = PeerService(member, peers, leasing, cluster.promote, flags.peer_cert_allowed_cn)
        self._gate = Gate(member, group.election_s)
        unary = self._gate.unary(
            {**kv.unary(), **leasing.unary(), **maintenance.unary(), **cluster.unary(), **self._auth.unary()}
        )
        streams = self._gate.streams(
            {**kv.streams(), **leasing.streams(), **maintenance.streams(), **QueueServices(member, leasing).streams()}
        )
        calls = RpcStats()
        self._pages = Pages(member, create_registry(EtcdCollector(member, kv.hub, peers, service, cluster, calls)))
        self._connections: set[ClientConnection] = set()
        request_max = flags.max_request_bytes + ENVELOPE_BYTES
        peer_unary, peer_streams = service.unary(), service.streams()
        of_clients, of_members = PortBudget(), PortBudget()
        connect = partial(
            ClientConnection, unary, streams, self._pages.get, self._connections, of_clients, request_max, calls
        )
        self._gateway = Gateway(connect, self._pages.handle, request_max)
        self._clients = _Listening(
            flags.listen_client_urls,
            partial(connect, gateway=self._gateway.accept if flags.enable_grpc_gateway else None),
            tls.client_server,
            "clients",
        )
        self._members = _Listening(
            flags.listen_peer_urls,
            lambda: ClientConnection(
                peer_unary, peer_streams, self._pages.peers_get, self._connections, of_members, MESSAGE_MAX_BYTES
            ),
            tls.peer_server,
            "peers",
        )

    async def run(self) -> None:
        """Serves until it is canceled or a part fails that the member needs."""
        flags = self._flags
        async with _listening(self._members), self._metrics_ports(), asyncio.TaskGroup() as tasks:
            engine = tasks.create_task(self._engine.run(), name="engine")
            tasks.create_task(self._peers.run(), name="peers")
            await self._publish()
            if flags.experimental_initial_corrupt_check:
                await corruption.check_at_start(self._member, self._peers)
            tasks.create_task(_progress(self._hub, flags.experimental_watch_progress_notify_interval), name="progress")
            if flags.retention:
                tasks.create_task(
                    run_compactions(self._engine, self._env, flags.auto_compaction_mode, flags.retention),
                    name="compactions",
                )
            if flags.experimental_corrupt_check_time:
                checks = corruption.check_periodically(self._member, self._peers, flags.experimental_corrupt_check_time)
                tasks.create_task(checks, name="corruption checks")
            async with _listening(self._clients):
                try:
                    await asyncio.get_running_loop().create_future()
                finally:
                    if not engine.done():
                        await self._hand_over()

    async def _hand_over(self) -> None:
        """Transfers the leadership before the member stops, so that writes need not wait for an election."""
        status = self._engine.status()
        others = {
            voter: each.match for voter, each in status.members.items() if voter != status.id and not each.learner
        }
        if others:
            with contextlib.suppress(NotLeader, BadTransferee, TransferTimedOut):
                await self._engine.transfer_leadership(max(others, key=others.__getitem__))

    async def close(self) -> None:
        self._gate.close()
        for connection in list(self._connections):
            connection.go_away()
        self._gateway.close()
        await self._member.close()
        self._auth.close()

    async def _publish(self) -> None:
        """Publishes this member's name and client URLs to the cluster.

        Returns after this member has applied the change, and with it every earlier change.
        """
        own = self._member.id
        while True:
            try:
                await self._engine.read_barrier()
                known = self._engine.members.get(own)
                if known is not None:
                    wanted = MemberInfo(
                        own,
                        self._flags.name,
                        known.peer_urls,
                        tuple(self._flags.advertise_client_urls),
                        known.is_learner,
                    )
                    if wanted == known:
                        break
                    await self._engine.update_member(wanted)
                    break
            except Unavailable as error:
                log.warning("cannot publish this member's name yet: %s", error)
            await asyncio.sleep(PUBLISH_AGAIN_S)
        log.info("published local member %x to cluster %x", own, self._member.cluster_id)

    @contextlib.asynccontextmanager
    async def _metrics_ports(self) -> AsyncIterator[None]:
        servers = []
        try:
            for url in map(urlsplit, self._flags.listen_metrics_urls):
                servers.append(await serve(self._pages.handle, host=url.hostname or "", port=url.port or 0))
            yield
        finally:
            for server in servers:
                await server.close(0.5)


@contextlib.asynccontextmanager
async def _listening(listening: _Listening) -> AsyncIterator[None]:
    listeners: list[Listener] = []
    try:
        for url in map(urlsplit, listening.urls):
            tls = listening.tls if url.scheme == "https" else None
            listeners.append(await create_server(listening.make, url.hostname or "", url.port or 0, tls))
            log.info("serving %s on %s", listening.clients, url.geturl())
        yield
    finally:
        for listener in listeners:
            listener.close()


async def _progress(hub: WatchHub, every_s: float) -> None:
    while True:
        await asyncio.sleep(every_s)
        hub.notify_progress()
