"""Drains a worker as a deployment does before it removes a machine. Here the machine remains."""

from collections.abc import Iterator

import pytest

from k8sfromscratch.machine_tool.nodes import CORDONED
from k8sfromscratch.provisioning.disruption.drain import DRAIN_TIMEOUT_S
from k8sfromscratch.provisioning.errors import StepFailed
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import web


def drain(lab: Lab, name: str, timeout_s: float) -> str:
    """Returns the reason if it fails."""
    try:
        lab.remote(lab.masters[0]).drain([name], timeout_s)
    except StepFailed as error:
        return str(error)
    return ""


@pytest.fixture
def worker(lab: Lab, namespace: Namespace) -> Iterator[str]:
    """A worker with pods of the Deployment `web`."""
    namespace.deploy(web("web", replicas=4))
    name = namespace.pods("app=web")[0]["spec"]["nodeName"]
    yield name
    namespace.delete_all("poddisruptionbudgets")
    lab.kubectl("uncordon", name)
    lab.kubectl("annotate", "node", name, f"{CORDONED}-")
    lab.start_worker(name)  # waits until a controller has removed the taint of the cordon
    # A drain also evicts the pods of add-ons, which the next test may need.
    lab.kubectl("--namespace=kube-system", "rollout", "status", "deployment", "--timeout=120s", timeout_s=130)


def test_a_worker_whose_pods_cannot_be_evicted_stays_in_use(lab: Lab, namespace: Namespace, worker: str) -> None:
    budget = {"spec": {"maxUnavailable": 0, "selector": {"matchLabels": {"app": "web"}}}}
    namespace.apply({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"}, **budget})
    namespace.kubectl("wait", "pdb/web", "--for=jsonpath={.status.expectedPods}=4", "--timeout=60s", timeout_s=70)
    # The drain always lasts until its limit. Within it, the apiserver must refuse one eviction.
    assert "disruption budget" in drain(lab, worker, 15 * lab.timeout_factor)
    assert not lab.get("node", worker)["spec"].get("unschedulable")
    assert len(namespace.pods("app=web")) == 4


def test_the_pods_of_a_drained_worker_run_elsewhere(lab: Lab, namespace: Namespace, worker: str) -> None:
    assert drain(lab, worker, DRAIN_TIMEOUT_S) == ""
    namespace.kubectl("rollout", "status", "deployment/web", "--timeout=90s", timeout_s=100)
    assert worker not in {pod["spec"]["nodeName"] for pod in namespace.pods("app=web")}
