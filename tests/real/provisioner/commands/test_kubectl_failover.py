"""`kfs cluster kubectl` uses another master while the first one is off."""

import socket
from collections.abc import Callable
from pathlib import Path

import yaml

from k8sfromscratch import Cluster
from tests.support.provisioner.commands.fixtures import User

FILE = "{name: mine, provider: ssh, masters: [{name: master-1, address: 192.0.2.1}]}"


def test_kubectl_uses_a_master_that_is_ready(user: User, needs: Callable[..., None]) -> None:
    needs("kubectl")
    (user.home / "cluster.yaml").write_text(FILE)
    state_directory = user.clusters / "mine"
    state_directory.mkdir(parents=True)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with Cluster(nodes=0) as cluster:
            config = yaml.safe_load(Path(cluster.kubeconfig).read_text())
            (first,) = config["clusters"]
            config["clusters"].append({"name": "master-2", "cluster": dict(first["cluster"])})
            first["cluster"]["server"] = f"https://127.0.0.1:{closed.getsockname()[1]}"
            config["contexts"][0]["context"]["namespace"] = "kube-public"
            text = yaml.safe_dump(config)
            (state_directory / "admin.kubeconfig").write_text(text)
            user.kfs("kubectl", "create", "configmap", "mine")
            assert cluster.get("configmap/mine", namespace="kube-public")
        assert "refused" in user.kfs("kubectl", "get", "nodes", status=1).stderr
    assert (state_directory / "admin.kubeconfig").read_text() == text
