"""Lists and changes the members of etcd. Runs on a master, with the certificate of its member.

`timeout_factor` multiplies all time limits. All functions raise ToolError, and all changes can be repeated.
"""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from k8sfromscratch.components.backup.etcd_tool import Access, EtcdError, call, connect
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.machine_tool import etcd_file, layout
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.layout import build_peer_url
from k8sfromscratch.machine_tool.probe import read_log
from k8sfromscratch.machine_tool.waiting import FOREVER, TIMEOUT_FACTOR, repeat

LOCAL = "127.0.0.1"
CERTIFICATES = Path(layout.PKI, "etcd")
DATA = Path(layout.ETCD_DATA)
ANSWER_S = 4.0
"""Time limit of a request. It includes an election."""
MAINTENANCE_S = 280.0
PEER_S = 2.0
CHANGE_S = 30.0
"""etcd rejects a change until all voters have been connected for 5 s, and a promotion until the learner has caught up."""
POLL_S = 0.2


def _call(method: str, request: Any, response: Any, address: str = "", timeout_s: float = ANSWER_S) -> Any:
    """Calls the member at the address, by default that of this machine. Raises EtcdError, OSError."""
    access = Access([], *((CERTIFICATES / name).read_text() for name in ("ca.crt", "peer.crt", "peer.key")))
    with connect(f"https://{address or LOCAL}:{layout.ETCD_CLIENT_PORT}", access) as channel:
        return call(channel, method, request, response, timeout_s * TIMEOUT_FACTOR)


def _find_status(address: str = "", timeout_s: float = ANSWER_S) -> Any:
    """Returns the member's StatusResponse, or None if it does not respond."""
    try:
        return _call("Maintenance/Status", m.StatusRequest(), m.StatusResponse, address, timeout_s)
    except (EtcdError, OSError):
        return None


def _list_members() -> list[dict[str, Any]]:
    """Raises EtcdError without a quorum."""
    found = _call("Cluster/MemberList", m.MemberListRequest(linearizable=True), m.MemberListResponse)
    return [
        {
            "id": member.ID,
            "name": member.name,
            "address": urlsplit(member.peerURLs[0]).hostname,
            "is_learner": member.isLearner,
        }
        for member in found.members
    ]


def _change(method: str, request: Any, *done: str, address: str = "") -> None:
    """Repeats a request while the cluster is not ready for it. The errors in `done` mean that an earlier attempt has
    succeeded.
    """
    for attempt in repeat(CHANGE_S * TIMEOUT_FACTOR, POLL_S * TIMEOUT_FACTOR):
        try:
            _call(method, request, m.MembersResponse, address)
            return
        except EtcdError as error:
            if str(error).endswith(done):
                return
            if attempt.is_last:
                raise ToolError(f"etcd rejects {method}: {error}") from error


def describe() -> dict[str, Any]:
    """Returns the `identity` of this machine's data (IDs of the cluster and the member), and the `members` if a quorum
    confirms them. If the member does not respond, it returns the result of `etcd_file.describe`.
    """
    own = _find_status()
    if own is None:
        return etcd_file.describe(DATA / "db/data.mdb")
    found: dict[str, Any] = {"identity": (own.header.cluster_id, own.header.member_id)}
    try:
        members = _list_members()
    except EtcdError:
        return found

    def add_health(member: dict[str, Any]) -> dict[str, Any]:
        status = own if member["id"] == own.header.member_id else _find_status(member["address"], PEER_S)
        identity = status and (status.header.cluster_id, status.header.member_id)
        is_healthy = identity == (own.header.cluster_id, member["id"]) and status.leader != 0
        return member | {"is_healthy": is_healthy, "is_leader": member["id"] == own.leader}

    found |= {"used_bytes": own.dbSizeInUse, "is_full": any("NOSPACE" in error for error in own.errors)}
    with ThreadPoolExecutor() as pool:
        return found | {"members": list(pool.map(add_health, members))}


def _maintain(method: str, request: Any, response: Any) -> Any:
    try:
        return _call(method, request, response, timeout_s=MAINTENANCE_S)
    except EtcdError as error:
        if not str(error).endswith("has been compacted"):
            raise ToolError(f"etcd rejects {method}: {error}") from error


def compact() -> None:
    """Deletes all earlier versions of the keys, on all members."""
    revision = _maintain("Maintenance/Status", m.StatusRequest(), m.StatusResponse).header.revision
    _maintain("KV/Compact", m.CompactionRequest(revision=revision, physical=True), m.CompactionResponse)


def defragment() -> None:
    _maintain("Maintenance/Defragment", m.DefragmentRequest(), m.DefragmentResponse)


def clear_space_alarm() -> None:
    """Leaves an alarm about corrupt data."""
    for alarm in _maintain("Maintenance/Alarm", m.AlarmRequest(), m.AlarmResponse).alarms:
        if alarm.alarm == m.AlarmMember.NOSPACE:
            request = m.AlarmRequest(action=m.AlarmRequest.DEACTIVATE, memberID=alarm.memberID, alarm=alarm.alarm)
            _maintain("Maintenance/Alarm", request, m.AlarmResponse)


def add(address: str) -> str:
    """Adds a learner. Returns the other members in the format of --initial-cluster."""
    request = m.MemberAddRequest(peerURLs=[build_peer_url(address)], isLearner=True)
    _change("Cluster/MemberAdd", request, "Peer URLs already exists")
    try:
        others = [other for other in _list_members() if other["address"] != address]
    except EtcdError as error:
        raise ToolError(f"etcd does not respond: {error}") from error
    # Only the own name matters, and a master that is replaced may have the same one.
    return ",".join(f"{other['id']:x}={build_peer_url(other['address'])}" for other in others)


def promote(member: int) -> None:
    _change("Cluster/MemberPromote", m.MemberPromoteRequest(ID=member), "can only promote a learner member")


def move(member: int, address: str) -> None:
    _change("Cluster/MemberUpdate", m.MemberUpdateRequest(ID=member, peerURLs=[build_peer_url(address)]))


def elect(member: int, leader_address: str) -> None:
    request = m.MoveLeaderRequest(targetID=member)
    _change("Maintenance/MoveLeader", request, "not leader", address=leader_address)


def remove(member: int) -> None:
    _change("Cluster/MemberRemove", m.MemberRemoveRequest(ID=member), "member not found", "ID was removed")


def wait(process: str = "") -> None:
    """Waits until this machine's member serves clients. Fails if its process ends, by default that of its unit."""
    show = ["systemctl", "show", "--value", "--property=MainPID", "etcd.service"]
    process = process or subprocess.run(show, capture_output=True, text=True, check=False).stdout.strip()
    for _ in repeat(FOREVER, POLL_S):
        if _find_status() is not None:
            return
        if not Path("/proc", process, "exe").exists():
            problem = "the new member of etcd has ended before it had the cluster's data"
            raise ToolError(f"{problem}; end of its log:\n{read_log('etcd.service')}")
