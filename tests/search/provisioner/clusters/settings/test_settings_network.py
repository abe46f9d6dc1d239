"""Three masters with an address of the API that moves, and with a network plugin that a manifest installs."""

import json
import ssl
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPException, HTTPSConnection
from ipaddress import IPv4Network
from itertools import pairwise

import pytest

from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.waiting import wait_until

MASTERS = ("master-1", "master-2", "master-3")
PLUGIN = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: bridge, namespace: kube-system}
spec:
  selector: {matchLabels: {app: bridge}}
  template:
    metadata: {labels: {app: bridge}}
    spec:
      hostNetwork: true
      tolerations: [{operator: Exists}]
      volumes: [{name: networks, hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}}]
      containers:
      - name: install
        image: busybox
        imagePullPolicy: Never
        securityContext: {capabilities: {add: [NET_ADMIN]}}
        env: [{name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}]
        volumeMounts: [{name: networks, mountPath: /networks}]
        command:
        - sh
        - -c
        - |
          for n in 11 12 13; do [ $n = ${IP##*.} ] || ip route replace 10.244.$n.0/24 via ${IP%.*}.$n; done
          cat > /networks/new <<END
          {"cniVersion": "0.4.0", "name": "own", "plugins": [{"type": "bridge", "bridge": "own0", "isDefaultGateway": true,
           "ipam": {"type": "host-local", "subnet": "10.244.${IP##*.}.0/24"}}]}
          END
          mv /networks/new /networks/10-own.conflist
          exec sleep 99999
"""
OFF = dict.fromkeys(("local_path", "load_balancer", "gateway_api", "ingress", "metrics", "service_sla"), False)


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    """The first deployment ends although no node is Ready. The second one installs the plugin."""
    cluster = clusters.lab(masters=3, cni="none", addons=OFF, control_plane="single", scheduler_flags="--profiling")
    cluster.write(api_virtual_address=str(IPv4Network(cluster.values["machine_cidr"])[10]))
    cluster.apply()
    assert cluster.kubectl("get", "nodes").count("NotReady") == 3
    cluster.file.with_name("plugin.yaml").write_text(PLUGIN)
    cluster.write(manifests=[{"path": "plugin.yaml", "wait": True}])
    cluster.apply()
    return cluster


def test_pods_use_the_users_network_plugin(cluster: Cluster) -> None:
    cluster.kubectl("wait", "nodes", "--all", "--for=condition=Ready", "--timeout=300s")
    cluster.kubectl("rollout", "status", "--namespace=kube-system", "deployment/coredns", "--timeout=300s")
    for master in MASTERS:
        cluster.ssh(master, "! systemctl cat flanneld && ! ip link show flannel.1")
    lookup = ("--", "sh", "-c", "until nslookup kubernetes.default.svc.cluster.local; do sleep 1; done")
    placed = json.dumps({"spec": {"nodeName": "master-3"}})
    cluster.kubectl(
        "run", "a", "--image=busybox", "--image-pull-policy=Never", "--restart=Never", f"--overrides={placed}", *lookup
    )
    cluster.kubectl("wait", "pod/a", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=300s")
    assert cluster.get("pod/a")["status"]["podIP"].startswith("10.244.13.")
    assert json.loads(cluster.kfs("plan", "--json").stdout)["changes"] == []


def list_holders(cluster: Cluster) -> list[str]:
    address = cluster.values["api_virtual_address"]
    return [master for master in MASTERS if cluster.ssh(master, f"ip address show to {address}")]


@contextmanager
def measure_outage(cluster: Cluster, what: str) -> Iterator[None]:
    """Sends requests during the block, and until one succeeds after it. Prints the longest time without an answer."""
    tls = ssl.create_default_context(cafile=cluster.directory / "pki" / "ca.crt")
    answered_s, has_ended = [time.monotonic()], threading.Event()

    def ask() -> None:
        while True:
            is_last = has_ended.is_set()
            try:
                address = cluster.values["api_virtual_address"]
                with closing(HTTPSConnection(address, 6443, timeout=0.5, context=tls)) as connection:
                    connection.request("GET", "/version")
                    connection.getresponse().read()
                answered_s.append(time.monotonic())
                if is_last:
                    return
            except (OSError, HTTPException):
                pass
            threading.Event().wait(0.05)

    client = threading.Thread(target=ask, daemon=True)
    client.start()
    yield
    has_ended.set()
    client.join(120)
    assert not client.is_alive(), "the address does not answer"
    print(f"{what}: at most {max(later - earlier for earlier, later in pairwise(answered_s)):.2f} s without an answer")


@pytest.mark.parametrize(
    ("fault", "repair"),
    [
        ("systemctl stop kube-apiserver", "systemctl start kube-apiserver"),
        ("systemctl stop api-address", "systemctl start api-address"),
        ("systemctl kill --signal=STOP api-address", "systemctl kill --signal=CONT api-address"),
    ],
    ids=["the apiserver stops", "the service stops", "the service hangs"],
)
def test_the_address_moves(cluster: Cluster, fault: str, repair: str) -> None:
    address = cluster.values["api_virtual_address"]
    assert f"server: https://{address}:6443" in cluster.kubeconfig.read_text()
    wait_until(lambda: len(list_holders(cluster)) == 1)
    holder = list_holders(cluster)[0]
    try:
        with measure_outage(cluster, fault):
            cluster.ssh(holder, fault)
            wait_until(lambda: (holders := list_holders(cluster)) and holder not in holders)
    finally:
        cluster.ssh(holder, repair)
    cluster.kubectl("get", "nodes")
