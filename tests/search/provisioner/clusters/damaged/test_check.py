"""`kfs cluster check` on a real lab: healthy, behind a narrow firewall, and with each fault of `faults.yaml`."""

import json
import re
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml
from junitparser import JUnitXml

from k8sfromscratch.components.backup.archive import create_identity
from k8sfromscratch.machine_tool.layout import VOLUMES
from k8sfromscratch.provisioning.paths import ROOT
from tests.search.provisioner.clusters.damaged.checking import check, require_causes
from tests.support.provisioner.clusters.dead_machines import REPLICATED, VOLUME, list_places
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.waiting import wait_until

FAULTS = yaml.safe_load(Path(__file__).with_name("faults.yaml").read_text())
DROP = 'drop() { hook=$1; shift; nft "table inet fault { chain c { type filter hook $hook priority -150; $*; }; }"; }'
OPEN = "nft add table inet fault && nft delete table inet fault"
EVERYTHING = ("get", "namespaces,pods,services,ingresses,pv,pvc", "--all-namespaces", "--output=name")


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    cluster = clusters.lab(workers=2, backups={"recipients": [create_identity()[1]], "destination": "/srv/backups"})
    cluster.apply()
    return cluster


def perform(cluster: Cluster, fault: dict, command: str) -> None:
    if command == "apply":
        cluster.apply()
    elif "machine" in fault:
        names = {"MASTER": "master-1", "WORKER1": "worker-1", "WORKER2": "worker-2"}
        variables = " ".join(f"{name}={cluster.access(machine).address}" for name, machine in names.items())
        cluster.ssh(fault["machine"], f"{variables} VOLUMES={VOLUMES}; {DROP}; {command}")
    else:
        cluster.kubectl(*command.split(), stdin=json.dumps(fault.get("manifest")))


def test_a_healthy_cluster_has_no_finding_and_keeps_no_object(cluster: Cluster, tmp_path: Path) -> None:
    before, result = cluster.kubectl(*EVERYTHING), check(cluster, f"--junit={tmp_path / 'junit.xml'}")
    assert result["findings"] == [] and {*cluster.kubectl(*EVERYTHING).split()} <= {*before.split()}
    assert {topic for topic, state in result["topics"].items() if state != "passed"} <= {"volumes", "ingress"}
    report = JUnitXml.fromfile(str(tmp_path / "junit.xml"))
    assert (report.tests, report.failures) == (len(result["topics"]), 0)


@pytest.mark.parametrize("name", FAULTS)
def test_it_names_the_cause(cluster: Cluster, name: str) -> None:
    fault = FAULTS[name]
    try:
        perform(cluster, fault, fault["plant"])
        require_causes(cluster, fault["cause"])
    finally:
        perform(cluster, fault, fault.get("repair", OPEN))
        cluster.kubectl("wait", "nodes", "--all", "--for=condition=Ready", "--timeout=300s")
        wait_until(lambda: len(list_places(cluster, REPLICATED[0])) == 2)


def test_status_shows_a_failed_backup(cluster: Cluster) -> None:
    fault, status = FAULTS["a backup fails"], [sys.executable, "-m", "k8sfromscratch.cli", "status"]
    perform(cluster, fault, fault["plant"])
    try:
        assert re.search(fault["cause"], run([*status, f"--kubeconfig={cluster.kubeconfig}"], status=1).stdout)
    finally:
        perform(cluster, fault, fault["repair"])
    assert "passed   backups" in run([*status, f"--kubeconfig={cluster.kubeconfig}"]).stdout


def test_all_addons_work_with_only_the_documented_ports(cluster: Cluster) -> None:
    guide = (ROOT / "docs/howto/clusters/hardened_machines.md").read_text()
    rows = re.findall(r"(?m)^\| (TCP|UDP) ([\d, ]*\d)[^|]*\| (masters|all machines) \|", guide)
    with ExitStack() as cleanup:
        for machine in ("master-1", "worker-1", "worker-2"):
            ports = [
                f"{kind.lower()} dport {{ {each} }}"
                for kind, each, on in rows
                if on != "masters" or "master" in machine
            ]
            ports.append("tcp flags & syn == 0")  # conntrack may not know the direction of an earlier connection
            rules = "".join(f"{rule} accept; " for rule in ("iif lo", "ct direction reply", "tcp dport 22", *ports))
            cleanup.callback(cluster.ssh, machine, OPEN)
            cluster.ssh(machine, f"{DROP}; drop input '{rules} meta l4proto {{ tcp, udp }} counter drop'")
        ingress = cluster.kubectl(
            "create", "ingress", "web", "--rule=web.example/*=web:80", "--dry-run=client", "-oyaml"
        )
        cluster.kubectl("apply", "-f-", stdin=f"{ingress}---{VOLUME}")
        wait_until(lambda: len(list_places(cluster, REPLICATED[1])) == 2)
        wait_until(lambda: len(list_places(cluster, "k8s-app=local-path-provisioner")) == 3)
        cluster.kubectl("wait", "pod/holder", "--for=condition=Ready", "--timeout=300s")
        before = cluster.kubectl(*EVERYTHING)
        assert {*check(cluster)["topics"].values()} == {"passed"} and cluster.kubectl(*EVERYTHING) == before
        for machine in ("master-1", "worker-1", "worker-2"):
            assert "counter packets 0 " in cluster.ssh(machine, "nft list table inet fault"), machine


def test_a_host_port_returns_after_a_reload_of_the_firewall(cluster: Cluster) -> None:
    serving = {"name": "web", "image": "busybox", "imagePullPolicy": "Never", "command": ["httpd", "-f", "-h", "/etc"]}
    container = serving | {"ports": [{"containerPort": 80, "hostPort": 18081}]}
    spec = {"nodeName": "worker-1", "terminationGracePeriodSeconds": 1, "containers": [container]}
    pod = json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "host-port"}, "spec": spec})
    connect = f"timeout 2 bash -c ': </dev/tcp/{cluster.access('worker-1').address}/18081' && echo open; true"
    cluster.kubectl("apply", "-f-", stdin=pod)
    wait_until(lambda: cluster.ssh("master-1", connect))
    cluster.ssh("worker-1", "systemctl kill --signal=STOP flanneld && nft flush ruleset")
    assert not cluster.ssh("master-1", connect)
    cluster.ssh("worker-1", "systemctl kill --signal=CONT flanneld")
    wait_until(lambda: cluster.ssh("master-1", connect), 90)
    cluster.kubectl("delete", "-f-", stdin=pod)
    wait_until(lambda: "18081" not in cluster.ssh("worker-1", "iptables-save"))
