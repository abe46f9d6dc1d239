"""Helpers that several tests share. Subject: commands, subcommands."""

import yaml

from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from tests.support.provisioner.commands.fixtures import User

OWN = "name: mine\nmasters: [{name: m, address: 192.0.2.1}]\nssh: {host: 127.0.0.1, port: 1}\n"
ADMIN = {
    "clusters": [{"name": "mine", "cluster": {"server": "https://127.0.0.1:1"}}],
    "users": [{"name": "kubernetes-admin", "user": {"client-key-data": "first"}}],
}


OTHER = {
    "current-context": "work",
    "clusters": [{"name": "work", "cluster": {"server": "https://work"}}],
    "users": [{"name": "kubernetes-admin", "user": {"token": "theirs"}}],
    "contexts": [{"name": "work", "context": {"cluster": "work", "user": "kubernetes-admin"}}],
}


def pretend_applied(user: User, text: str = OWN, name: str = "mine") -> None:
    (user.home / "cluster.yaml").write_text(text)
    ClusterFile.read(user.home / "cluster.yaml").save(user.clusters / name / "cluster.yaml")
    (user.clusters / name / "admin.kubeconfig").write_text(yaml.safe_dump(ADMIN))
