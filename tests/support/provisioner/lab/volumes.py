"""Helpers that several tests share. Subject: lab, volumes."""

from typing import Any

from tests.support.provisioner.lab.workloads import IMAGE


def database(name: str, replicas: int = 3) -> dict[str, Any]:
    """Returns a StatefulSet of three. Each pod adds its start to a file in its volume, as a user without rights."""
    container = {
        "name": "db",
        "image": IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", "echo $(hostname) >>/data/starts; exec sleep 86400"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name},
        "spec": {
            "serviceName": name,
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {
                "metadata": {"labels": {"app": name}},
                "spec": {
                    "terminationGracePeriodSeconds": 1,
                    "securityContext": {"runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 2000},
                    "containers": [container],
                },
            },
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        },
    }
