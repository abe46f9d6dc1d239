"""The control host's side of `member_program.py`, and the files of etcd on a master."""

import shlex
from collections.abc import Iterable
from pathlib import Path

from k8sfromscratch.core.lifecycle.topology import Etcd, EtcdData, Member
from k8sfromscratch.roles.lib.component import PYTHON

DATA = "/var/lib/etcd"
CERTIFICATES = "/etc/kubernetes/pki/etcd"
FIRST_START = "/run/k8sfromscratch-etcd/first-start.env"
"""Variables with which a member without data may start once. Without them it never starts, also after a loss of its data."""
PROGRAM = Path(__file__).with_name("member_program.py").read_text()


def build_member_command(patience: float, *words: str) -> str:
    return shlex.join((PYTHON, "-I", "-c", PROGRAM, f"{patience:g}", CERTIFICATES, DATA, *words))


def parse_status(lines: Iterable[str]) -> tuple[EtcdData, Etcd | None]:
    """Returns the identity of the data and the members from the output of `status`. Ignores other lines."""
    data, members, etcd = EtcdData(0, 0), [], None
    for line in lines:
        key, _, value = line.partition("=")
        match key, value.split():
            case "etcd_identity", [cluster_id, member_id]:
                data = EtcdData(int(cluster_id, 16), int(member_id, 16))
            case "member", [member_id, address, name, *traits]:
                is_learner, is_healthy, is_leader = (trait in traits for trait in ("learner", "healthy", "leader"))
                members.append(Member(int(member_id, 16), name.strip("-"), address, is_learner, is_healthy, is_leader))
            case "members", [cluster_id]:
                etcd = Etcd(int(cluster_id, 16), tuple(members))
    return data, etcd


def build_peer_url(address: str) -> str:
    """The program has its own copy. This host cannot import it, because only the machines have grpc."""
    return f"https://{address}:2380"
