"""Helpers that several tests share. Subject: clusters, upgrade."""

import pytest

from tests.support.provisioner.clusters.fixtures import Cluster, Clusters

VERSION = "/opt/k8sfromscratch/bin/python -c 'import k8sfromscratch as k; print(k.__version__)'"


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    return clusters.lab(masters=3, workers=2)


def list_pods(cluster: Cluster) -> set[tuple[str, int]]:
    pods = cluster.get("pods", "--selector=app=web")["items"]
    return {(pod["metadata"]["uid"], pod["status"]["containerStatuses"][0]["restartCount"]) for pod in pods}


def read_dns_image(cluster: Cluster) -> str:
    (deployment,) = cluster.get("deployments", "--namespace=kube-system", "--selector=k8s-app=kube-dns")["items"]
    return deployment["spec"]["template"]["spec"]["containers"][0]["image"]
