"""Lists and changes the members of etcd. Runs on a master, with the certificate of its member.

    status                 prints the identity of this machine's data, and the members if a quorum confirms them
    add ADDRESS            adds a learner, and prints the other members in the format of --initial-cluster
    promote ID             lets a learner vote
    move ID ADDRESS        changes the address at which the other members reach a member
    lead ID ADDRESS        makes a member the leader instead of the one at the address
    remove ID              removes a member
    wait PID               waits until this machine's member serves clients; fails if its process ends

The options before the command are PATIENCE (a factor for all time limits), and the directories of the certificates and
of the data. IDs are hexadecimal. The machine may have an earlier release, so the program imports nothing of the project.
The numbers of fields are those of etcd's rpc.proto.
"""

import struct
import sys
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import grpc
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet
from google.protobuf.wrappers_pb2 import StringValue, UInt64Value

LOCAL = "127.0.0.1"
CLIENT_PORT, PEER_PORT = 2379, 2380
ANSWER_S = 4.0
"""Time limit of a request. It includes an election."""
CHANGE_S, POLL_S = 30.0, 0.2
"""etcd rejects a change until all voters have been connected for 5 s, and a promotion until the learner has caught up."""

Message = dict[int, list[Any]]
"""The values of each field number."""


def decode(data: bytes) -> Message:
    fields: Message = {}
    for field in UnknownFieldSet(Empty.FromString(data)):  # type: ignore[attr-defined]
        fields.setdefault(field.field_number, []).append(field.data)
    return fields


def read(message: Message, number: int, default: Any = 0) -> Any:
    return message.get(number, [default])[0]


def encode_id(text: str) -> bytes:
    return UInt64Value(value=int(text, 16)).SerializeToString()


def build_peer_url(address: str) -> str:
    return f"https://{address}:{PEER_PORT}"


class Client:
    def __init__(self, pki: Path, patience: float, local: str = LOCAL) -> None:
        self._pki, self._patience, self._local = pki, patience, local

    def call(self, method: str, request: bytes = b"", address: str = "") -> Message:
        """Calls the member at the address, by default that of this machine. Raises grpc.RpcError, OSError."""
        files = ((self._pki / name).read_bytes() for name in ("ca.crt", "peer.key", "peer.crt"))
        target, options = f"{address or self._local}:{CLIENT_PORT}", [("grpc.enable_http_proxy", 0)]
        with grpc.secure_channel(target, grpc.ssl_channel_credentials(*files), options) as channel:
            return decode(channel.unary_unary(f"/etcdserverpb.{method}")(request, timeout=ANSWER_S * self._patience))

    def find_status(self, address: str = "") -> tuple[int, int, int] | None:
        """Returns the IDs of the cluster, of the member and of its leader, or None if it does not respond."""
        try:
            status = self.call("Maintenance/Status", address=address)
        except (grpc.RpcError, OSError):
            return None
        header = decode(read(status, 1, b""))
        return read(header, 1), read(header, 2), read(status, 4)

    def change(self, method: str, request: bytes, *done: str, address: str = "") -> None:
        """Repeats a request while the cluster is not ready for it. The errors in `done` mean that an earlier attempt has
        succeeded. Raises SystemExit.
        """
        until_s = time.monotonic() + CHANGE_S * self._patience
        while True:
            try:
                self.call(method, request, address)
                return
            except grpc.RpcError as error:
                reason = str(error.details())  # type: ignore[attr-defined]
            if reason.endswith(done):
                return
            if time.monotonic() > until_s:
                raise SystemExit(f"etcd rejects {method}: {reason}")
            time.sleep(POLL_S * self._patience)

    def list_members(self) -> list[tuple[int, str, str, bool]]:
        """Returns ID, name, address, and whether it is a learner. Raises grpc.RpcError without a quorum."""
        linearizable = b"\x08\x01"
        members = map(decode, self.call("Cluster/MemberList", linearizable).get(2, ()))
        return [
            (read(each, 1), read(each, 2, b"").decode(), str(urlsplit(read(each, 3).decode()).hostname), 5 in each)
            for each in members
        ]


def read_identity(data: Path) -> tuple[int, int] | None:
    """Returns the IDs of the cluster and of the member in a data directory (see `storage.disk.lmdb_backend`)."""
    import lmdb

    try:
        with (
            lmdb.open(str(data / "db/data.mdb"), subdir=False, readonly=True, lock=False, max_dbs=4) as database,
            database.begin() as transaction,
        ):
            return struct.unpack(
                ">QQ", transaction.get(b"identity", b"", database.open_db(b"meta", transaction, create=False))
            )
    except (lmdb.Error, struct.error):
        return None


def is_blank(data: Path) -> bool:
    """Returns whether the database has neither an identity nor a value, because its first start was interrupted."""
    import lmdb

    try:
        with (
            lmdb.open(str(data / "db/data.mdb"), subdir=False, readonly=True, lock=False, max_dbs=4) as database,
            database.begin() as transaction,
        ):
            tables = (database.open_db(name, transaction, create=False) for name, _ in list(transaction.cursor()))
            return not any(transaction.stat(table)["entries"] for table in tables)
    except lmdb.Error:
        return False


def describe(client: Client, data: Path) -> Iterator[str]:
    own = client.find_status()
    if identity := own or read_identity(data):
        yield f"etcd_identity={identity[0]:x} {identity[1]:x}"
    elif is_blank(data):
        yield "etcd_blank=yes"
    if own is None:
        return
    try:
        members = client.list_members()
    except grpc.RpcError:
        return
    with ThreadPoolExecutor() as pool:
        statuses = pool.map(lambda each: own if each[0] == own[1] else client.find_status(each[2]), members)
    for (member, name, address, is_learner), status in zip(members, statuses, strict=True):
        is_healthy = status is not None and status[:2] == (own[0], member) and status[2] != 0
        traits = {"learner": is_learner, "healthy": is_healthy, "leader": member == own[2]}
        yield f"member={member:x} {address} {name or '-'} {' '.join(filter(traits.get, traits))}".strip()
    yield f"members={own[0]:x}"


def run(client: Client, data: Path, argv: Sequence[str]) -> str:
    match argv:
        case ["status"]:
            return "\n".join(describe(client, data))
        case ["add", address]:
            as_learner = b"\x10\x01"
            request = StringValue(value=build_peer_url(address)).SerializeToString() + as_learner
            client.change("Cluster/MemberAdd", request, "Peer URLs already exists")
            # Only the own name matters, and a master that is replaced may have the same one.
            others = (each for each in client.list_members() if each[2] != address)
            return ",".join(f"{member:x}={build_peer_url(other)}" for member, _, other, _ in others)
        case ["promote", member]:
            client.change("Cluster/MemberPromote", encode_id(member), "can only promote a learner member")
        case ["move", member, address]:
            url = build_peer_url(address).encode()
            client.change("Cluster/MemberUpdate", encode_id(member) + b"\x12" + bytes([len(url)]) + url)
        case ["lead", member, address]:
            client.change("Maintenance/MoveLeader", encode_id(member), "not leader", address=address)
        case ["remove", member]:
            client.change("Cluster/MemberRemove", encode_id(member), "member not found", "ID was removed")
        case ["wait", process]:
            while client.find_status() is None:
                if not Path("/proc", process, "exe").exists():
                    raise SystemExit("the new member of etcd has ended before it had the cluster's data")
                time.sleep(POLL_S)
        case _:
            raise SystemExit(__doc__)
    return ""


if __name__ == "__main__":
    patience, pki, data, *words = sys.argv[1:]
    try:
        print(run(Client(Path(pki), float(patience)), Path(data), words))
    except (grpc.RpcError, OSError) as error:
        raise SystemExit(f"etcd does not respond: {error}") from None
