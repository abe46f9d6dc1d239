"""Helpers that several tests share. Subject: preflight, guards."""

from dataclasses import replace
from typing import Any

from k8sfromscratch.provisioning.connections.installation import (
    ApiState,
    Installation,
    MasterInstallation,
)
from k8sfromscratch.provisioning.model.decisions import topology
from k8sfromscratch.provisioning.model.decisions.topology import Etcd, EtcdData, Member
from k8sfromscratch.provisioning.model.fingerprints import CERTIFICATES, ENCRYPTION_KEY, IDENTITY, SHIPPED_KEYS
from k8sfromscratch.provisioning.model.host_data import Node
from k8sfromscratch.provisioning.preflight.guards import ControlHost, find_problems
from k8sfromscratch.provisioning.preflight.observed import Observation

KEYS = {name: f"fingerprint of {name}" for name in (*CERTIFICATES, *SHIPPED_KEYS, ENCRYPTION_KEY)}
SETTINGS = {
    "cni": "flannel",
    "pod_cidr": "10.244.0.0/16",
    "dns_address": "10.96.0.10",
    "cluster_domain": "cluster.local",
}
NODES = {"master-1": {"192.0.2.11"}, "worker-1": {"192.0.2.101"}, "worker-2": {"192.0.2.102"}}


def install_node(name: str, address: str) -> Installation:
    keys, ips, units = {"ca.crt": KEYS["ca.crt"]}, frozenset({address}), frozenset({"kubelet"})
    return Installation(0, (address,), keys, SETTINGS, name, ips, has_joined=True, units=units)


def install_master(number: int, masters: int) -> MasterInstallation:
    """The last master is the leader."""
    members = [Member(n, f"master-{n}", f"192.0.2.1{n}", False, True, n == masters) for n in range(1, masters + 1)]
    nodes = NODES | {each.name: {each.address} for each in members}
    return replace(
        MasterInstallation(**vars(install_node(f"master-{number}", f"192.0.2.1{number}"))),
        keys=KEYS,
        settings=SETTINGS | {"service_cidr": "10.96.0.0/16"},
        units=frozenset({"etcd", "kube-apiserver", "kubelet"}),
        has_etcd_data=True,
        etcd_data=EtcdData(7, number),
        etcd=Etcd(7, tuple(members)) if masters > 1 else None,
        is_etcd_started=masters > 1,
        api=ApiState(tuple(topology.Node(name, frozenset(ips)) for name, ips in nodes.items())),
    )


MASTER, FRESH = install_master(1, masters=1), Installation()
WORKER, OTHER_WORKER = install_node("worker-1", "192.0.2.101"), install_node("worker-2", "192.0.2.102")


OFF = "the host could not be reached"
HERE = ControlHost(
    "pki",
    dict.fromkeys(IDENTITY, "only on the control host") | KEYS,
    MASTER.settings,
    frozenset({"master-1"}),
    NODES,
    has_kubeconfig=True,
)


def master(found: Installation | str = MASTER, name: str = "master-1", number: int = 11, **more: Any) -> Observation:
    address = f"192.0.2.{number}"
    found = replace(FRESH, addresses=(address,)) if found is FRESH else found
    return Observation(Node(name, address, (address,), is_master=True), found, **more)


def worker(found: Installation | str = WORKER, name: str = "worker-1", number: int = 101) -> Observation:
    machine = master(found, name, number)
    return replace(machine, node=replace(machine.node, is_master=False))


def judge(*machines: Observation, here: ControlHost = HERE) -> str:
    return "\n".join(find_problems(machines, here))


def former(machine: Observation) -> Observation:
    return replace(
        machine, node=replace(machine.node, is_master=False), is_former=True, was_master=machine.node.is_master
    )
