"""Helpers that several tests share. Subject: clusters, members."""

import json
from typing import Any

from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.shell import Shell, SshCommand
from tests.support.provisioner.clusters.fixtures import Cluster

MASTER = "node-role.kubernetes.io/control-plane"


def read_members(cluster: Cluster, machine: str) -> dict[str, Any]:
    """Returns the members by name. All must be healthy voters."""
    etcd = MasterRemote(Shell(machine, SshCommand(machine, cluster.access(machine).argv), 5)).read_members()
    assert etcd is not None and all(member.is_healthy and not member.is_learner for member in etcd.members), etcd
    return {member.name: member for member in etcd.members}


def list_nodes(cluster: Cluster) -> dict[str, bool]:
    """Returns whether each node is a master."""
    return {node["metadata"]["name"]: MASTER in node["metadata"]["labels"] for node in cluster.get("nodes")["items"]}


def is_accepted(cluster: Cluster, kubeconfig: str) -> bool:
    """Returns whether the API accepts the certificate in a kubeconfig that a machine had."""
    file = cluster.file.with_name("of-a-node.kubeconfig")
    file.write_text(kubeconfig)
    server = json.loads(cluster.kubectl("config", "view", "--minify", "--output=json"))["clusters"][0]["cluster"][
        "server"
    ]
    said = cluster.kubectl(f"--kubeconfig={file}", f"--server={server}", "auth", "whoami", status=None)
    return "system:node:" in said
