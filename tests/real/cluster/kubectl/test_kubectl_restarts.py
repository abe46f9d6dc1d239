"""Tests kubectl after the apiserver or etcd was killed and started again."""

from tests.support.cluster.kubectl.fixtures import Cluster
from tests.support.programs.kubectl import Kubectl


def test_a_restarted_apiserver_has_all_objects(cluster: Cluster, kubectl: Kubectl) -> None:
    kubectl("create", "configmap", "kept", "--from-literal=a=b")
    cluster.processes["apiserver"].kill()
    cluster.processes["apiserver"].wait()
    assert "refused" in kubectl.fails("get", "configmaps")
    cluster.start_apiserver()
    cluster.wait_ready()
    assert kubectl.json("get", "configmap", "kept")["data"] == {"a": "b"}


def test_watches_continue_after_a_restart_of_etcd(cluster: Cluster, kubectl: Kubectl) -> None:
    kubectl("create", "configmap", "kept", "--from-literal=a=b")
    with kubectl.start("get", "configmaps", "--watch", "-o", "name") as watching:
        assert watching.line() == "configmap/kept\n"
        cluster.processes["etcd"].kill()
        cluster.processes["etcd"].wait()
        cluster.start_etcd()
        cluster.wait_ready()
        assert kubectl.json("get", "configmap", "kept")["data"] == {"a": "b"}
        kubectl("create", "configmap", "new")
        assert watching.line() == "configmap/new\n"
