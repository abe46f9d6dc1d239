"""Helpers that several tests share. Subject: clusters, dead machines."""

from tests.support.provisioner.clusters.fixtures import Cluster

REPLICATED = ("k8s-app=kube-dns", "app.kubernetes.io/name=ingress-nginx")


VOLUME = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: precious}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: holder}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: busybox, imagePullPolicy: Never, command: [sleep, "9999"]}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: precious}}]
"""


def list_places(cluster: Cluster, selector: str) -> list[str]:
    """Returns the nodes of an add-on's ready pods."""
    return [
        pod["spec"]["nodeName"]
        for pod in cluster.get("pods", "--namespace=kube-system", f"--selector={selector}")["items"]
        if "deletionTimestamp" not in pod["metadata"]
        and any(each["type"] == "Ready" and each["status"] == "True" for each in pod["status"].get("conditions", ()))
    ]
