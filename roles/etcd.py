"""Role for etcd, which stores the cluster's state. Each master has a member. Clients and members use certificates of a
separate CA.

The unit does not name the other members, so a change of the masters restarts no member. It also cannot start a member
without data, which could form a second cluster. The procedure `join_members` passes the flags for that start as variables.
"""

from dataclasses import replace

from k8sfromscratch.components.etcd.config import EtcdFlags
from k8sfromscratch.machine_tool.layout import (
    ETCD_DATA,
    PKI,
    build_peer_url,
)
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.services import services
from k8sfromscratch.provisioning.operations.units import component

LAB_ELECTION_TIMEOUT_MS = 3000
"""The machines of a lab share the host's processors, so a busy host can pause a leader for longer than etcd's default of
1 s. Each election loses the writes that the old leader has not sent on. A dead leader is replaced after 3 to 4 s.
"""


@role("etcd")
def etcd(machine: Machine) -> None:
    """Runs a member of etcd. Call it on masters, after `base` and `pki`, and before the procedure `join_members`."""
    certificates = [
        machine.pki.authority("etcd/ca"),
        *machine.pki.certificate(f"etcd/server-{machine.name}", "etcd", at="etcd/server"),
        *machine.pki.certificate(f"etcd/peer-{machine.name}", "etcd", at="etcd/peer"),
    ]
    flags = EtcdFlags(
        name=machine.name,
        data_dir=ETCD_DATA,
        election_timeout=LAB_ELECTION_TIMEOUT_MS if machine.data.is_lab else EtcdFlags().election_timeout,
        listen_client_urls=["https://127.0.0.1:2379", f"https://{machine.address}:2379"],
        advertise_client_urls=[f"https://{machine.address}:2379"],
        listen_peer_urls=[build_peer_url(machine.address)],
        initial_advertise_peer_urls=[build_peer_url(machine.address)],
        cert_file=f"{PKI}/etcd/server.crt",
        key_file=f"{PKI}/etcd/server.key",
        trusted_ca_file=f"{PKI}/etcd/ca.crt",
        client_cert_auth=True,
        peer_cert_file=f"{PKI}/etcd/peer.crt",
        peer_key_file=f"{PKI}/etcd/peer.key",
        peer_trusted_ca_file=f"{PKI}/etcd/ca.crt",
        peer_client_cert_auth=True,
        listen_metrics_urls=[f"http://{'0.0.0.0' if machine.settings.has_prometheus else '127.0.0.1'}:2381"],
    )
    member = component(machine, "etcd", "etcd: the cluster's state", flags, certificates)
    machine.member_files = [*certificates, member.unit_file]
    services("etcd", replace(member, files=()) if machine.is_moving else member)
