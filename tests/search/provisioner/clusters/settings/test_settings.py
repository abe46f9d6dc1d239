"""One cluster of own machines with most settings, and what a changed file does to it.

The machines and the API have DNS names, which only the commands of these tests can resolve.
"""

import json
import shlex
import threading
from collections.abc import Iterator
from http.server import ThreadingHTTPServer
from ipaddress import IPv4Address
from typing import Any

import pytest
import yaml

from tests.support.programs import clients
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.settings import PASSWORD, Proxy
from tests.support.provisioner.clusters.waiting import wait_until

ODD_VALUE = "a b$HOME%h\"'\\"
HOOK = """
from pyinfra.operations import files
files.directory(name="The directory of a hook", path="/srv/hook")
"""
AFTER_RUNTIME = """
from pyinfra.operations import server
from pyinfra.context import host
from pyinfra.facts.files import File
if not host.get_fact(File, "/srv/hook/runtime"):
    server.shell(name="Needs the runtime", commands="ctr version > /srv/hook/runtime")
"""
DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.org}
spec:
  group: example.org
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
CHART = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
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
      terminationGracePeriodSeconds: 1
      nodeSelector: {disk: ssd}
      tolerations: [{key: gpu, operator: Exists}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
      - name: shop
        image: "localhost/kfs-busybox:1"
        imagePullPolicy: Never
        command: [sh, -c, "echo {{ .Values.greeting }} > /data/greeting; exec sleep 9999"]
        volumeMounts: [{name: data, mountPath: /data}]
"""
FILES = {
    "before.py": HOOK,
    "after.py": AFTER_RUNTIME,
    "definition.yaml": DEFINITION,
    "widgets/kustomization.yaml": "{namePrefix: my-, resources: [widget.yaml]}",
    "widgets/widget.yaml": "apiVersion: example.org/v1\nkind: Widget\nmetadata: {name: widget}",
    "shop/Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}",
    "shop/templates/all.yaml": CHART,
}
SHOP = {"chart": "shop", "release": "shop", "namespace": "shop", "values": {"greeting": "hello"}, "wait": True}


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Iterator[Cluster]:
    machines = clusters.boot(workers=1)
    master, worker = machines.addresses.values()
    gateway = str(IPv4Address(master) - 10)
    with ThreadingHTTPServer((gateway, 3128), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        cluster = clusters.own(
            machines,
            masters=[{"name": "master-1", "address": "m.kfs.test", "ssh": {"host": master}}],
            workers=[{"name": "worker-1", "address": "w.kfs.test", "ssh": {"host": worker}, "labels": {"disk": "ssd"}}],
            timeout_factor=3,
            api_address="api.kfs.test",
            api_names=["other.kfs.test", "192.0.2.9"],
            node_labels={"zone": "a"},
            nodes={"worker-1": {"taints": ["gpu=yes:NoSchedule"], "kubelet_flags": "--max-pods=33"}},
            kubelet_flags="--max-pods=44",
            etcd_flags="--max-txn-ops=256",
            apiserver_flags=[f"--external-hostname={ODD_VALUE}", "--event-ttl=2h"],
            controller_manager_flags="--node-monitor-grace-period=100s",
            scheduler_flags="--leader-elect=false",
            kube_proxy_flags="--masquerade-all",
            flannel_flags="--iptables-resync=20s",
            addons={"ingress": False, "gateway_api": False},
            http_proxy=f"http://user:{PASSWORD}@{gateway}:3128",
            hooks=[{"before": "base", "deploy": "before.py"}, {"after": "runtime", "deploy": "after.py"}],
            manifests=["definition.yaml", {"kustomization": "widgets"}, SHOP],
        )
        hosts = f"127.0.0.1 localhost\n{master} m.kfs.test api.kfs.test\n{worker} w.kfs.test\n"
        for name, text in (FILES | {"hosts": hosts}).items():
            (cluster.file.parent / name).parent.mkdir(parents=True, exist_ok=True)
            (cluster.file.parent / name).write_text(text)
        mount = f'mount --bind {shlex.quote(str(cluster.file.with_name("hosts")))} /etc/hosts && exec "$@"'
        with_names, build_command = ["unshare", "--mount", "sh", "-c", mount, "sh"], cluster.build_command

        def run_kubectl(*words: str, **options: Any) -> str:
            return run(
                [*with_names, str(clients.ensure()), f"--kubeconfig={cluster.kubeconfig}", *words], **options
            ).stdout

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(cluster, "build_command", lambda *words: [*with_names, *build_command(*words)])
            patch.setattr(cluster, "kubectl", run_kubectl)
            cluster.apply()
            yield cluster
        proxy.shutdown()


def read_flags(cluster: Cluster, machine: str, unit: str) -> list[str]:
    return cluster.ssh(machine, f"cat /proc/$(systemctl show --value -p MainPID {unit})/cmdline").split("\0")


def describe_node(cluster: Cluster, name: str) -> tuple[dict[str, str], set[str]]:
    node = cluster.get("node", name)
    labels = {key: value for key, value in node["metadata"]["labels"].items() if "/" not in key}
    return labels, {taint["key"] for taint in node["spec"].get("taints", []) if "/" not in taint["key"]}


def plan(cluster: Cluster, *words: str) -> set[str]:
    changes = json.loads(cluster.kfs("plan", "--json", *words, status=None).stdout)["changes"]
    return {f"{change['action']} {change['subject']}" for change in changes}


def list_names(cluster: Cluster, kinds: str) -> set[str]:
    return {item["metadata"]["name"] for item in cluster.get(kinds, "--all-namespaces")["items"]}


def check_first_deployment(cluster: Cluster) -> None:
    assert describe_node(cluster, "worker-1") == ({"disk": "ssd", "zone": "a"}, {"gpu"})
    assert list_names(cluster, "deployments") == {"coredns", "shop"}
    assert list_names(cluster, "customresourcedefinitions") == {"serviceslas.k8sfromscratch.io", "widgets.example.org"}
    assert list_names(cluster, "widgets") == {"my-widget"}
    assert cluster.kubectl("exec", "--namespace=shop", "deployment/shop", "--", "cat", "/data/greeting") == "hello\n"


def test_components_run_with_the_users_flags(cluster: Cluster) -> None:
    for unit, flag in {
        "etcd": "--max-txn-ops=256",
        "kube-apiserver": f"--external-hostname={ODD_VALUE}",
        "kube-controller-manager": "--node-monitor-grace-period=100s",
        "kube-scheduler": "--leader-elect=false",
        "kube-proxy": "--masquerade-all=true",
        "flanneld": "--iptables-resync=20s",
    }.items():
        assert flag in read_flags(cluster, "master-1", unit)
    assert [node["status"]["capacity"]["pods"] for node in cluster.get("nodes")["items"]] == ["44", "33"]


def test_the_certificate_of_the_api_has_all_names(cluster: Cluster) -> None:
    assert (
        yaml.safe_load(cluster.kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
        == "https://api.kfs.test:6443"
    )
    for name in ("m.kfs.test", "other.kfs.test", "192.0.2.9"):
        assert cluster.kubectl(f"--tls-server-name={name}", "get", "--raw=/livez") == "ok"
    cluster.kubectl("--tls-server-name=w.kfs.test", "get", "--raw=/livez", status=1)


def test_hooks_run_at_their_place(cluster: Cluster) -> None:
    for machine in ("master-1", "worker-1"):
        assert "Server:" in cluster.ssh(machine, "cat /srv/hook/runtime")


def test_pods_cannot_use_swap(cluster: Cluster) -> None:
    names = "\\( -name memory.swappiness -o -name memory.swap.max \\)"
    values = cluster.ssh("master-1", f"find /sys/fs/cgroup -path '*/kubepods/burstable/*' {names} | xargs cat").split()
    assert "0" in values and set(values) <= {"0", "max"}, "with version 2, the limit of a pod applies to its containers"


def test_images_come_through_the_proxy(cluster: Cluster) -> None:
    tolerant = json.dumps({"spec": {"nodeName": "master-1", "terminationGracePeriodSeconds": 0}})
    for name, registry in (("inside", "10.96.0.77:5000"), ("outside", "registry.kfs.test")):
        cluster.kubectl("run", name, f"--image={registry}/app:1", f"--overrides={tolerant}")
    wait_until(lambda: "CONNECT registry.kfs.test:443" in Proxy.requests)
    cluster.kubectl("delete", "pods", "inside", "outside")
    assert not any("10.96.0.77" in request for request in Proxy.requests)
    readable = "systemctl show containerd; find /etc/kubernetes -type f -perm -o=r | xargs cat"
    assert PASSWORD not in cluster.ssh("master-1", f"({readable}) | grep -a 3128; true")


def test_manifests_need_only_ssh(cluster: Cluster) -> None:
    gateway = IPv4Address(cluster.values["masters"][0]["ssh"]["host"]) - 10
    rule = f"INPUT --source {gateway} --protocol tcp --dport 6443 --jump REJECT"
    cluster.ssh("master-1", f"iptables --insert {rule}")
    try:
        cluster.kubectl("get", "--raw=/livez", status=1)
        assert plan(cluster) == set()
    finally:
        cluster.ssh("master-1", f"iptables --delete {rule}")


def test_the_cluster_follows_the_file(cluster: Cluster) -> None:
    check_first_deployment(cluster)
    cluster.kubectl("label", "node", "worker-1", "team=b")
    cluster.kubectl("taint", "node", "worker-1", "repair:PreferNoSchedule")
    cluster.kubectl("scale", "--namespace=kube-system", "deployment/coredns", "--replicas=1")
    # As after an upgrade, the manifest of the add-on differs from the one that was applied.
    older = "k8sfromscratch.io/manifest-hash=older"
    cluster.kubectl("annotate", "--overwrite", "--namespace=kube-system", "deployment/coredns", older)
    assert plan(cluster) == {"update Deployment/coredns"}

    cluster.write(
        node_labels={"rack": "7"},
        nodes={"worker-1": {"kubelet_flags": "--max-pods=33"}},
        addons={"ingress": False, "gateway_api": False, "metrics": False},
        manifests=["definition.yaml"],
    )
    removals = {"HelmRelease/shop in shop", "Widget/my-widget in default"}
    assert set(cluster.apply(status=3)["pending_removals"]) == removals
    assert describe_node(cluster, "worker-1") == ({"disk": "ssd", "rack": "7", "team": "b"}, {"repair"})
    assert cluster.get("deployment/coredns", "--namespace=kube-system")["spec"]["replicas"] == 1
    assert "v1.metrics.k8s.io" not in list_names(cluster, "apiservices")
    assert list_names(cluster, "deployments,widgets") == {"coredns", "shop", "my-widget"}

    assert plan(cluster, "--prune") == {f"delete {each}" for each in removals}
    cluster.apply("--prune")
    assert list_names(cluster, "deployments,widgets,persistentvolumeclaims") == {"coredns", "data"}
    assert (
        cluster.ssh("worker-1", "find /var/lib /opt -name greeting -not -path '*/kubelet/*' | xargs cat") == "hello\n"
    )
