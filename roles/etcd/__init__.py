"""Role for etcd, which stores the cluster's state. Each master has a member. Clients and members use certificates of a
separate CA.

    certificates ─► unit ─► members with data start ─► `roles.members` creates the cluster, and lets the others join

The unit does not name the other members, so a change of the masters restarts no member. It also cannot start a member
without data, which could form a second cluster. `roles.members` passes the flags for that start as variables.
"""

from pyinfra.context import host

from k8sfromscratch.components.etcd.config import EtcdFlags
from k8sfromscratch.roles.lib.cluster import is_monitored, node_of
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.component import component_unit
from k8sfromscratch.roles.lib.etcd_members import DATA, build_peer_url
from k8sfromscratch.roles.lib.files import files
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import UNIT_DIRECTORY, UNIT_MODE, services
from k8sfromscratch.roles.members import MemberFiles, is_moving, join_members
from k8sfromscratch.roles.pki import REMOTE, certificate


@role("etcd", data_defaults=select_defaults("etcd_flags", "monitoring"))
def etcd() -> None:
    """Runs a member of etcd. Call it on masters, after `base` and `pki`."""
    node = node_of(host)
    certificates = [
        *certificate(f"etcd/server-{node.name}", at="etcd/server", owner="etcd", authority="etcd/ca"),
        *certificate(f"etcd/peer-{node.name}", at="etcd/peer", owner="etcd"),
    ]
    if not is_moving():
        files(name="Certificates", wanted=certificates)
    flags = EtcdFlags(
        name=node.name,
        data_dir=DATA,
        listen_client_urls=["https://127.0.0.1:2379", f"https://{node.address}:2379"],
        advertise_client_urls=[f"https://{node.address}:2379"],
        listen_peer_urls=[build_peer_url(node.address)],
        initial_advertise_peer_urls=[build_peer_url(node.address)],
        cert_file=f"{REMOTE}/etcd/server.crt",
        key_file=f"{REMOTE}/etcd/server.key",
        trusted_ca_file=f"{REMOTE}/etcd/ca.crt",
        client_cert_auth=True,
        peer_cert_file=f"{REMOTE}/etcd/peer.crt",
        peer_key_file=f"{REMOTE}/etcd/peer.key",
        peer_trusted_ca_file=f"{REMOTE}/etcd/ca.crt",
        peer_client_cert_auth=True,
        listen_metrics_urls=[f"http://{'0.0.0.0' if is_monitored() else '127.0.0.1'}:2381"],
    )
    text = component_unit(
        "etcd", "etcd", argv=flags.argv(), reads=certificates, description="etcd: the cluster's state"
    )
    services(name="etcd", units={"etcd.service": text})
    join_members(MemberFiles(tuple(certificates), File(f"{UNIT_DIRECTORY}/etcd.service", text, mode=UNIT_MODE)))
