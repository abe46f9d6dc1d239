"""What a user has added to a cluster: changes by hand in the add-ons, and a chart with a volume."""

import json
from typing import Any

from k8sfromscratch.api.annotations import DEFAULT_INGRESS_CLASS
from k8sfromscratch.machine_tool.hand_changes import KEEP_CHANGES
from k8sfromscratch.machine_tool.objects import ANNOTATION
from tests.support.provisioner.clusters.fixtures import Cluster

SYSTEM = "--namespace=kube-system"
DEFAULT_STORAGE_CLASS = "storageclass.kubernetes.io/is-default-class"
CHART = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: shop}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      containers:
      - name: shop
        image: {{ .Values.image }}
        imagePullPolicy: Never
        command: [sh, -c, 'date >> /data/starts; exec sleep 86400']
        readinessProbe: {exec: {command: [test, -s, /data/starts]}, timeoutSeconds: 10}
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: shop}}]
"""


def add_chart(cluster: Cluster) -> None:
    chart = cluster.file.with_name("shop")
    (chart / "templates").mkdir(parents=True, exist_ok=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
    (chart / "templates" / "all.yaml").write_text(CHART)
    entry = {"chart": "shop", "release": "shop", "namespace": "shop", "values": {"image": cluster.busybox}}
    cluster.write(manifests=[entry | {"wait": True}])


def read_chart(cluster: Cluster) -> tuple[str, str]:
    """Returns the revisions and the pods, and the starts that the volume has recorded."""
    names = cluster.kubectl("get", "secrets,pods", "--namespace=shop", "--output=name")
    return names, cluster.kubectl("exec", "--namespace=shop", "deployment/shop", "--", "cat", "/data/starts")


def change_addons(cluster: Cluster) -> None:
    """Makes the changes that a deployment must keep."""
    cluster.kubectl("annotate", SYSTEM, "deployment/coredns", f"{KEEP_CHANGES}=true")
    cluster.kubectl("patch", SYSTEM, "deployment/coredns", '--patch={"spec": {"minReadySeconds": 1}}')
    cluster.kubectl("scale", SYSTEM, "deployment/coredns", "--replicas=3")
    corefile = cluster.get("configmap/coredns", SYSTEM)["data"]["Corefile"] + "# edited\n"
    cluster.kubectl("patch", SYSTEM, "configmap/coredns", f"--patch={json.dumps({'data': {'Corefile': corefile}})}")
    cluster.kubectl("rollout", "restart", SYSTEM, "daemonset/local-path-provisioner")
    cluster.kubectl("annotate", "--overwrite", "ingressclass/nginx", f"{DEFAULT_INGRESS_CLASS}=false")
    own = cluster.get("storageclass/local-path") | {
        "metadata": {"name": "own", "annotations": {DEFAULT_STORAGE_CLASS: "true"}}
    }
    cluster.kubectl("create", "--filename=-", stdin=json.dumps(own))
    cluster.kubectl("annotate", "--overwrite", "storageclass/local-path", f"{DEFAULT_STORAGE_CLASS}=false")
    for kind in ("deployment", "daemonset"):
        cluster.kubectl("rollout", "status", kind, SYSTEM, "--timeout=600s")


def read_changes(cluster: Cluster) -> list[Any]:
    dns = cluster.get("deployment/coredns", SYSTEM)["spec"]
    return [
        (dns["replicas"], dns.get("minReadySeconds")),
        cluster.get("configmap/coredns", SYSTEM)["data"],
        cluster.get("daemonset/local-path-provisioner", SYSTEM)["spec"]["template"]["metadata"]["annotations"],
        cluster.get("ingressclass/nginx")["metadata"]["annotations"][DEFAULT_INGRESS_CLASS],
        cluster.get("storageclass/local-path")["metadata"]["annotations"][DEFAULT_STORAGE_CLASS],
    ]


def read_specs(cluster: Cluster) -> dict[str, Any]:
    """Returns the specs of the add-ons' workloads and Services, by their UIDs."""
    found = cluster.get("deployments,daemonsets,services", SYSTEM)["items"]
    addons = [live for live in found if ANNOTATION in live["metadata"].get("annotations", {})]
    return {live["metadata"]["uid"]: live["spec"] for live in addons}


def count_dns_rollouts(cluster: Cluster) -> int:
    return len(cluster.get("replicasets", SYSTEM, "--selector=k8s-app=kube-dns")["items"])


def plan(cluster: Cluster) -> list[str]:
    changes = json.loads(cluster.kfs("plan", "--json", status=None).stdout)["changes"]
    return [f"{change['action']} {change['subject']}" for change in changes]


def check_repair(cluster: Cluster) -> None:
    """`plan` and `check` show a change that does not stay, and `apply` takes it back without another change."""
    assert plan(cluster) == []
    specs = read_specs(cluster)
    cluster.kubectl("label", "--overwrite", SYSTEM, "service/kube-dns", "kubernetes.io/name=other")
    cluster.kubectl("patch", SYSTEM, "service/kube-dns", '--patch={"spec": {"publishNotReadyAddresses": true}}')
    assert plan(cluster) == ["update Service/kube-dns"]
    assert "service/kube-dns -n kube-system was changed by hand" in cluster.kfs("check").stdout
    cluster.apply()
    assert plan(cluster) == [] and read_specs(cluster) == specs
