"""A StatefulSet for the tests of `kfs cluster watch`, and what they read of a real cluster."""

from tests.support.provisioner.clusters.failures import list_actions
from tests.support.provisioner.clusters.fixtures import Cluster

DATABASE = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: IMAGE, imagePullPolicy: Never, command: [sleep, "99999"]}]
"""


def describe_actions(cluster: Cluster) -> list[str]:
    return [f"{action.name} {action.machine}" for action in list_actions(cluster)]


def find_database(cluster: Cluster) -> str:
    """Returns the node on which the StatefulSet's pod runs, or ""."""
    pods = cluster.get("pods", "--selector=app=db", "--field-selector=status.phase=Running")["items"]
    return pods[0]["spec"]["nodeName"] if pods else ""


def list_ready(cluster: Cluster) -> list[str]:
    return [
        line.split()[0] for line in cluster.kubectl("get", "nodes", "--no-headers").splitlines() if " Ready " in line
    ]
