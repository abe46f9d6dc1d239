"""Persistent volumes on the lab's machines."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.programs import clients
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.volumes import database
from tests.support.provisioner.lab.workloads import IMAGE

CHART = Path(__file__).parents[3] / "cluster/client_libraries/database"


@pytest.fixture(autouse=True)
def _delete_claims(namespace: Namespace) -> Iterator[None]:
    yield
    namespace.delete_all("statefulsets,pods,pvc")


@pytest.mark.machine
def test_a_new_stateful_set_finds_the_data_of_the_last_one(lab: Lab, namespace: Namespace) -> None:
    replicas = 3 if len(lab.workers) > 1 else 1  # a single worker is emulated, and needs a minute for each pod
    for starts in (1, 2):
        namespace.apply(database("db", replicas))
        namespace.kubectl("rollout", "status", "statefulset/db", "--timeout=120s", timeout_s=130)
        for number in range(replicas):
            lines = namespace.kubectl("exec", f"db-{number}", "--", "cat", "/data/starts").split()
            assert lines == [f"db-{number}"] * starts
        namespace.kubectl("delete", "statefulset", "db")
        namespace.kubectl("wait", "pods", "-l", "app=db", "--for=delete", "--timeout=60s", timeout_s=70)
    claims = namespace.get("pvc")["items"]
    volumes = [lab.get("pv", claim["spec"]["volumeName"]) for claim in claims]
    namespace.kubectl("delete", "pvc", "--all", "--timeout=60s", timeout_s=70)
    for volume in volumes:
        lab.kubectl("wait", f"pv/{volume['metadata']['name']}", "--for=delete", "--timeout=60s", timeout_s=70)
        node = volume["metadata"]["annotations"]["k8sfromscratch.io/node"]
        lab.ssh(node, f"test ! -e {volume['spec']['local']['path']}")


def test_the_token_of_a_provisioner_cannot_delete_the_volumes_of_other_nodes(lab: Lab, namespace: Namespace) -> None:
    own, other = lab.masters[0], lab.workers[0]
    metadata = {"name": "foreign", "annotations": {"volume.kubernetes.io/selected-node": other}}
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    namespace.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec})
    namespace.kubectl("wait", "pvc/foreign", "--for=jsonpath={.status.phase}=Bound", "--timeout=60s", timeout_s=70)
    volume = namespace.get("pvc", "foreign")["spec"]["volumeName"]
    selectors = ("--selector=k8s-app=local-path-provisioner", f"--field-selector=spec.nodeName={own}")
    lab.kubectl("wait", "pods", "--namespace=kube-system", *selectors, "--for=condition=Ready")
    (pod,) = lab.get("pods", "--namespace=kube-system", *selectors)["items"]
    token = lab.ssh(own, f"cat /var/lib/kubelet/pods/{pod['metadata']['uid']}/volumes/*/kube-api-access-*/token")
    cluster = json.loads(lab.kubectl("config", "view", "--minify", "--output=json"))["clusters"][0]["cluster"]
    access = (
        "--kubeconfig=/dev/null",
        f"--server={cluster['server']}",
        "--insecure-skip-tls-verify",
        f"--token={token}",
    )
    done = lab.kubectl_result(*access, "delete", "pv", volume, "--wait=false")
    assert b"may change only the volumes of its own node" in done.stderr
    namespace.kubectl("delete", "pvc", "foreign", "--timeout=60s", timeout_s=70)
    lab.kubectl("wait", f"pv/{volume}", "--for=delete", "--timeout=60s", timeout_s=70)


def test_a_chart_with_claims_is_installed(lab: Lab, namespace: Namespace) -> None:
    """The chart names no StorageClass, as most published charts."""
    # A first process without a handler ignores SIGTERM, and the chart's grace period is 30 s.
    command = json.dumps(
        ["sh", "-c", "trap 'exit 0' TERM; echo data >/var/lib/data/file || exit 1; sleep 86400 & wait"]
    )
    values = (f"--set=image={IMAGE}", f"--set-json=command={command}")
    base = [clients.ensure("helm"), f"--kubeconfig={lab.provider.kubeconfig}", f"--namespace={namespace.name}"]
    for words in (("install", "shop", CHART, *values, "--wait", "--timeout=120s"), ("uninstall", "shop", "--wait")):
        done = subprocess.run([*base, *words], capture_output=True, text=True, timeout=150 * lab.timeout_factor)
        assert done.returncode == 0, done.stderr
    claims = namespace.get("pvc")["items"]
    assert {claim["status"]["phase"] for claim in claims} == {"Bound"} and len(claims) == 3
