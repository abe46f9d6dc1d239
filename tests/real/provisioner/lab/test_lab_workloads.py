"""The life of a Deployment, controlled with kubectl."""

import json
import os
from collections import Counter

import pytest

from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import idle, web


@pytest.fixture
def deployed(namespace: Namespace) -> Namespace:
    """A Deployment `web` with six ready replicas. The tests share it, and each one begins with this state."""
    namespace.deploy(web("web", replicas=6))
    return namespace


def test_replicas_spread_over_both_workers(lab: Lab, namespace: Namespace) -> None:
    namespace.deploy(web("spread", replicas=6))
    assert namespace.get("deployment", "spread")["status"]["readyReplicas"] == 6
    per_node = Counter(pod["spec"]["nodeName"] for pod in namespace.pods("app=spread"))
    assert set(per_node) == set(lab.workers)
    assert min(per_node.values()) >= 2


def test_get_prints_the_usual_columns(deployed: Namespace) -> None:
    assert deployed.kubectl("get", "deployment", "web").split()[:5] == [
        "NAME",
        "READY",
        "UP-TO-DATE",
        "AVAILABLE",
        "AGE",
    ]
    assert deployed.kubectl("get", "deployment", "web").splitlines()[1].split()[:4] == ["web", "6/6", "6", "6"]
    assert deployed.kubectl("get", "pods").split()[:5] == ["NAME", "READY", "STATUS", "RESTARTS", "AGE"]


def test_logs(deployed: Namespace) -> None:
    pod = deployed.pods("app=web")[0]["metadata"]["name"]
    assert f"serving {pod}" in deployed.kubectl("logs", pod)


def test_exec_runs_a_command_and_passes_its_exit_code(deployed: Namespace) -> None:
    pod = deployed.pods("app=web")[0]["metadata"]["name"]
    assert deployed.kubectl("exec", pod, "--", "hostname").strip() == pod
    failed = deployed.lab.kubectl_result(
        "--namespace", deployed.name, "exec", pod, "--", "sh", "-c", "echo to stderr >&2; exit 7"
    )
    assert failed.returncode == 7
    assert b"to stderr" in failed.stderr


def test_a_file_is_copied_into_a_pod_through_the_stdin_of_exec(lab: Lab, namespace: Namespace) -> None:
    """`cat file | kubectl exec -i`: the program must receive the end of the file, or it never ends.

    The shell keeps its standard output open after `cat`, because containerd 1.6 closes the stdin of a program that
    closes its stdout.
    """
    namespace.apply(idle("shell", node=lab.workers[0]))
    namespace.kubectl("wait", "pod/shell", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    content = os.urandom(300_000)
    namespace.kubectl("exec", "-i", "shell", "--", "sh", "-c", "cat > /tmp/file; sync", stdin=content)
    done = lab.kubectl_result("--namespace", namespace.name, "exec", "shell", "--", "cat", "/tmp/file")
    assert done.stdout == content


def test_a_deleted_pod_is_replaced(deployed: Namespace) -> None:
    victim = deployed.pods("app=web")[0]["metadata"]["name"]
    deployed.kubectl("delete", "pod", victim)
    deployed.kubectl(
        "wait", "deployment/web", "--for=jsonpath={.status.readyReplicas}=6", "--timeout=60s", timeout_s=70
    )
    assert victim not in {pod["metadata"]["name"] for pod in deployed.pods("app=web")}


def test_scale_down_and_up(deployed: Namespace) -> None:
    for replicas in (2, 6):
        deployed.kubectl("scale", "deployment/web", f"--replicas={replicas}")
        deployed.kubectl("rollout", "status", "deployment/web", "--timeout=60s", timeout_s=70)
        # `rollout status` waits until there are enough pods, but not until surplus ones are gone.
        deployed.kubectl(
            "wait", "deployment/web", f"--for=jsonpath={{.status.replicas}}={replicas}", "--timeout=60s", timeout_s=70
        )
        assert len(deployed.pods("app=web")) == replicas


def test_a_new_template_is_rolled_out_and_can_be_undone(deployed: Namespace) -> None:
    deployed.kubectl("set", "env", "deployment/web", "COLOR=blue")
    deployed.kubectl("rollout", "status", "deployment/web", "--timeout=90s", timeout_s=100)
    pod = deployed.pods("app=web")[0]["metadata"]["name"]
    assert deployed.kubectl("exec", pod, "--", "sh", "-c", "echo $COLOR").strip() == "blue"
    deployed.kubectl("rollout", "undo", "deployment/web")
    deployed.kubectl("rollout", "status", "deployment/web", "--timeout=90s", timeout_s=100)
    assert "env" not in deployed.get("deployment", "web")["spec"]["template"]["spec"]["containers"][0]


def test_an_invalid_manifest_is_rejected_with_the_field_and_the_reason(namespace: Namespace) -> None:
    manifest = web("wrong")
    manifest["spec"]["replicas"] = "many"
    done = namespace.lab.kubectl_result(
        "--namespace", namespace.name, "create", "--validate=false", "-f", "-", stdin=json.dumps(manifest)
    )
    assert done.returncode != 0
    assert b"spec.replicas" in done.stderr


def test_deleting_the_deployment_deletes_its_pods(namespace: Namespace) -> None:
    namespace.deploy(web("deleted"))
    namespace.kubectl("delete", "deployment", "deleted")
    namespace.lab.wait_until(lambda: namespace.get("pods", "-l", "app=deleted")["items"] == [], "the pods are deleted")
