"""All components serve the series that published alerts and dashboards use."""

import shlex

import pytest

from tests.support.checks.metric_series import Problems, check_series
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import service, web

MASTERS = {
    "kube-apiserver": "https://127.0.0.1:6443/metrics",
    "kube-controller-manager": "https://127.0.0.1:10257/metrics",
    "kube-scheduler": "https://127.0.0.1:10259/metrics",
    "etcd": "http://127.0.0.1:2381/metrics",
}
WORKERS = {
    "kube-proxy": "http://127.0.0.1:10249/metrics",
    "kubelet": "https://127.0.0.1:10250/metrics",
    "cadvisor": "https://127.0.0.1:10250/metrics/cadvisor",
}


@pytest.fixture(scope="module")
def token(lab: Lab, namespace: Namespace) -> str:
    """A token with the permissions of a monitoring system."""
    name = f"scraper-{namespace.name}"
    rules = [
        {"nonResourceURLs": ["/metrics"], "verbs": ["get"]},
        {"apiGroups": [""], "resources": ["nodes/metrics"], "verbs": ["get"]},
    ]
    group = {"apiGroup": "rbac.authorization.k8s.io"}
    owner = lab.get("namespace", namespace.name)["metadata"]["uid"]
    metadata = {
        "name": name,
        "ownerReferences": [{"apiVersion": "v1", "kind": "Namespace", "name": namespace.name, "uid": owner}],
    }
    version = "rbac.authorization.k8s.io/v1"
    namespace.apply(
        {"apiVersion": version, "kind": "ClusterRole", "metadata": metadata, "rules": rules},
        {
            "apiVersion": version,
            "kind": "ClusterRoleBinding",
            "metadata": metadata,
            "roleRef": {"kind": "ClusterRole", "name": name, **group},
            "subjects": [{"kind": "ServiceAccount", "name": "default", "namespace": namespace.name}],
        },
    )
    return namespace.kubectl("create", "token", "default").strip()


@pytest.fixture(scope="module", autouse=True)
def _cause_samples(lab: Lab, namespace: Namespace) -> None:
    """Gives all components some work. A process that has just started has no samples of many series."""
    namespace.deploy(web("web", replicas=2 * len(lab.workers)), service("web"))


READ = """
import ssl, sys, urllib.request as u
request = u.Request(sys.argv[1], headers={"Authorization": "Bearer " + sys.argv[2]})
print(u.urlopen(request, context=ssl._create_unverified_context(), timeout=30).read().decode())
"""


def read(lab: Lab, machine: str, url: str, token: str) -> str:
    return lab.ssh(machine, f"python3 -c {shlex.quote(READ)} {url} {token}")


def wait_for_series(lab: Lab, job: str, machines: list[str], url: str, token: str) -> None:
    """Waits until one of the machines serves all series. Some get their first sample after the pods are ready."""

    def find_problems() -> Problems:
        return min((check_series(job, read(lab, machine, url, token)) for machine in machines), key=len)

    if problems := find_problems():
        lab.wait_until(lambda: not find_problems(), f"{job} corrects {problems}")


@pytest.mark.parametrize("job", MASTERS)
def test_series_of_masters(lab: Lab, token: str, job: str) -> None:
    """Only the leaders of the controller managers and schedulers have samples."""
    wait_for_series(lab, job, lab.masters, MASTERS[job], token)


@pytest.mark.parametrize("job", WORKERS)
def test_series_of_workers(lab: Lab, token: str, job: str) -> None:
    wait_for_series(lab, job, lab.workers, WORKERS[job], token)
