"""Tests that the manifests get their pods, volumes and addresses. The pods are simulated; `make apps` runs real ones."""

import pytest

from k8sfromscratch import Cluster


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=2) as cluster:
        yield cluster


def install(cluster, name):
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {"password": "test"}}
    cluster.apply(secret, namespace=name)
    cluster.apply(f"{name}.yaml", namespace=name)


def test_traefik_gets_an_address(cluster):
    install(cluster, "traefik")
    cluster.wait_for("deployment/traefik", "Available", namespace="traefik")
    cluster.wait_for("service/traefik", lambda service: bool(service["status"]["loadBalancer"]), namespace="traefik")


@pytest.mark.parametrize("name", ["patroni", "rabbitmq"])
def test_the_replicas_run_on_different_nodes(cluster, name):
    install(cluster, name)
    pods = [cluster.wait_for(f"pod/{name}-{number}", "Ready", namespace=name) for number in range(2)]
    assert len({pod["spec"]["nodeName"] for pod in pods}) == 2
