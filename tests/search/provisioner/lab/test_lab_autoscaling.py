"""Metrics of real containers, and a Deployment that follows its load."""

import pytest

from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import IMAGE, PORT, service, web

REQUEST = "i=0; while [ $i -lt 20000 ]; do i=$((i+1)); done; printf 'Content-Type: text/plain\\r\\n\\r\\ndone\\n'"
"""A CGI program that needs some milliseconds of processor time."""
SERVE = (
    "mkdir -p /tmp/www/cgi-bin && cd /tmp/www && touch index.html && printf '%s\\n' '#!/bin/sh' \"$REQUEST\" > cgi-bin/work"
    f" && chmod +x cgi-bin/work && exec httpd -f -p {PORT} -h /tmp/www"
)
LOAD = "while :; do wget -q -O /dev/null http://web/cgi-bin/work || sleep 1; done"


def test_top_prints_the_usage_of_nodes_and_pods(lab: Lab) -> None:
    lab.kubectl("wait", "apiservice/v1beta1.metrics.k8s.io", "--for=condition=Available", "--timeout=60s", timeout_s=70)
    # A node or pod that has just started has no metrics yet.
    names = {machine.name for machine in lab.spec.machines}

    def has_all_nodes() -> bool:
        nodes = [line.split() for line in lab.kubectl("top", "nodes", "--no-headers", check=False).splitlines()]
        has_units = all(cpu.endswith("m") and memory.endswith("Mi") for _, cpu, _, memory, _ in nodes)
        return {name for name, *_ in nodes} == names and has_units

    lab.wait_until(has_all_nodes, "`kubectl top` prints the usage of all nodes", 120)
    pods = ("top", "pods", "--namespace=kube-system", "--no-headers")
    lab.wait_until(lambda: "coredns" in lab.kubectl(*pods, check=False), "`kubectl top` prints coredns", 120)


@pytest.mark.timeout(3600)
def test_a_deployment_follows_its_load(namespace: Namespace) -> None:
    """Clients keep one processor busy as far as the limits allow. Each pod should use 25m, so there are 5 pods."""
    deployment = web("web", replicas=1)
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    del deployment["spec"]["replicas"]
    container["command"] = ["sh", "-c", SERVE]
    container["env"] = [{"name": "REQUEST", "value": REQUEST}]
    container["resources"] = {"requests": {"cpu": "50m"}, "limits": {"cpu": "300m"}}
    autoscaler = {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web"},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
            "maxReplicas": 5,
            "metrics": [
                {
                    "type": "Resource",
                    "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}},
                }
            ],
            # By default, an autoscaler waits five minutes before it removes pods.
            "behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}},
        },
    }
    client = {"name": "load", "image": IMAGE, "imagePullPolicy": "IfNotPresent", "command": ["sh", "-c", LOAD]}
    client["resources"] = {"limits": {"cpu": "300m"}}
    load = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "load"},
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [client]},
    }
    namespace.apply(deployment, service("web"), autoscaler, load)
    wait = ("wait", "deployment/web", "--timeout=240s")
    namespace.kubectl(*wait, "--for=jsonpath={.status.readyReplicas}=5", timeout_s=250)

    def is_active() -> bool:
        reasons = {c["type"]: c["reason"] for c in namespace.get("hpa", "web")["status"]["conditions"]}
        return bool(reasons["ScalingActive"] == "ValidMetricFound")

    namespace.lab.wait_until(is_active, "the autoscaler has valid metrics")

    namespace.kubectl("delete", "pod", "load")
    namespace.kubectl(*wait, "--for=jsonpath={.status.replicas}=1", timeout_s=250)
    assert "SuccessfulRescale" in namespace.kubectl("get", "events")
