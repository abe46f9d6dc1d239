"""Pod admission: which pods a node accepts, and the reason of each rejection."""

import pytest

from k8sfromscratch.components.kubelet.decisions.admission import NodePolicy, find_rejection
from k8sfromscratch.components.kubelet.pods.decisions.report import Report
from k8sfromscratch.components.kubelet.pods.decisions.status import build_pod_status
from k8sfromscratch.core.containers.runtime_state import Ending
from k8sfromscratch.core.containers.sysctls import check_pattern, to_dotted
from tests.support.fakes.pod_machine import START, make_pod

ALLOCATABLE = {"cpu": "2", "memory": "1Gi", "ephemeral-storage": "1Gi", "pods": "2", "example.com/gpu": "1"}
POLICY = NodePolicy(("net.core.*", "kernel.msgmax"), has_app_armor=False)


def node(*taints: dict, **labels: str) -> dict:
    return {
        "metadata": {"name": "n1", "labels": labels},
        "spec": {"taints": list(taints)},
        "status": {"allocatable": ALLOCATABLE},
    }


def asks(**requests: str) -> dict:
    return {
        "name": "app",
        "resources": {"requests": {name.replace("_", "/"): amount for name, amount in requests.items()}},
    }


def on_port(port: int, ip: str = "") -> dict:
    return {"name": "app", "ports": [{"containerPort": 80, "hostPort": port, "hostIP": ip}]}


def sysctl(name: str, **spec) -> dict:
    return make_pod(securityContext={"sysctls": [{"name": name, "value": "1"}]}, **spec)


def app_armor(kind: str, **where: str) -> dict:
    return make_pod({"name": "app", "securityContext": {"appArmorProfile": {"type": kind}}})


def verdict(pod: dict, *others: dict, on: dict | None = None) -> str:
    """Returns the reason of the rejection, or an empty string."""
    renamed = [
        {**other, "metadata": {**other["metadata"], "name": f"other-{i}", "uid": f"o{i}"}}
        for i, other in enumerate(others)
    ]
    found = find_rejection(pod, on or node(), renamed, POLICY)
    return "" if found is None else found.reason


@pytest.mark.parametrize(
    ("pod", "others", "reason"),
    [
        (make_pod(), (), ""),
        (make_pod(asks(cpu="2", memory="1Gi")), (), ""),
        (make_pod(asks(cpu="2001m")), (), "OutOfcpu"),
        (make_pod(asks(cpu="1")), (make_pod(asks(cpu="1500m")),), "OutOfcpu"),
        (make_pod(asks(memory="2Gi")), (), "OutOfmemory"),
        (make_pod(), (make_pod(), make_pod()), "OutOfpods"),
        (
            make_pod(asks(**{"example.com_gpu": "1"})),
            (make_pod(asks(**{"example.com_gpu": "1"})),),
            "OutOfexample.com/gpu",
        ),
        (make_pod(asks(**{"example.com_license": "1"})), (make_pod(asks(**{"example.com_license": "1"})),), ""),
        (make_pod(on_port(80)), (make_pod(on_port(80)),), "NodePorts"),
        (make_pod(on_port(80, "127.0.0.1")), (make_pod(on_port(80, "10.0.0.1")),), ""),
        (make_pod(nodeSelector={"zone": "a"}), (), "NodeAffinity"),
        (make_pod(os={"name": "windows"}), (), "PodOSNotSupported"),
        (make_pod(securityContext={"supplementalGroupsPolicy": "Strict"}), (), "SupplementalGroupsPolicyNotSupported"),
        (sysctl("net.ipv4.tcp_syncookies"), (), ""),
        (sysctl("net.ipv4.tcp_syncookies", hostNetwork=True), (), "SysctlForbidden"),
        (sysctl("net/core/somaxconn"), (), ""),
        (sysctl("kernel.msgmax"), (), ""),
        (sysctl("kernel.msgmni"), (), "SysctlForbidden"),
        (app_armor("Unconfined"), (), ""),
        (app_armor("RuntimeDefault"), (), "AppArmor"),
    ],
)
def test_accepted_and_rejected_pods(pod, others, reason):
    assert verdict(pod, *others) == reason


def test_taints_and_labels_of_the_node():
    wants_zone = make_pod(nodeSelector={"zone": "a"})
    assert verdict(wants_zone, on=node(zone="a")) == ""
    no_schedule, no_execute = ({"key": "k", "effect": effect} for effect in ("NoSchedule", "NoExecute"))
    assert verdict(make_pod(), on=node(no_schedule)) == ""
    assert verdict(make_pod(), on=node(no_execute)) == "TaintToleration"
    assert verdict(make_pod(tolerations=[{"key": "k", "operator": "Exists"}]), on=node(no_execute)) == ""


def test_messages_equal_those_of_upstream():
    found = find_rejection(make_pod(asks(cpu="3")), node(), [], POLICY)
    assert found == Ending(
        "OutOfcpu",
        "Pod was rejected: Node didn't have enough resource: cpu, requested: 3000, used: 0, capacity: 2000",
        rejected=True,
    )
    found = find_rejection(make_pod(nodeSelector={"zone": "a"}), node(), [], POLICY)
    assert found is not None
    assert (
        found.message
        == "Pod was rejected: Predicate NodeAffinity failed: node(s) didn't match Pod's node affinity/selector"
    )


def test_an_app_armor_profile_in_an_annotation_is_used():
    pod = make_pod()
    pod["metadata"]["annotations"] = {"container.apparmor.security.beta.kubernetes.io/app": "localhost/strict"}
    assert verdict(pod) == "AppArmor"
    assert find_rejection(pod, node(), [], NodePolicy(has_app_armor=True)) is None


def test_the_status_of_a_rejected_pod_is_final_and_has_no_containers():
    pod = make_pod()
    status = build_pod_status(pod, Report(ending=Ending("OutOfcpu", "no", rejected=True), ended=True), START)
    assert status == {
        "phase": "Failed", "reason": "OutOfcpu", "message": "no", "qosClass": "BestEffort", "startTime": "2026-01-02T03:04:05Z", "observedGeneration": 1,
    }  # fmt: skip
    assert build_pod_status({**pod, "status": status}, Report(ended=True), START) == status, (
        "after a restart of the kubelet"
    )


def test_sysctl_patterns():
    assert to_dotted("net/ipv4/conf/eth0.1/forwarding") == "net.ipv4.conf.eth0/1.forwarding"
    assert check_pattern("kernel/shm*") == "kernel.shm*"
    for pattern in ("vm.swappiness", "*", "kernel.*", "net.*.x"):
        with pytest.raises(ValueError, match="not known to be namespaced"):
            check_pattern(pattern)
