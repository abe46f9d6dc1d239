"""Every component can fail at any moment and recovers: killed services, and a machine without power."""

import json
import time
from collections.abc import Iterator
from ipaddress import ip_address, ip_network
from subprocess import DEVNULL, PIPE, Popen

import pytest

from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.tools.testing.machines import Machines
from tests.support.provisioner.lab.faults import apiserver_is_ready
from tests.support.provisioner.lab.fixtures import Lab, Namespace, in_url
from tests.support.provisioner.lab.workloads import PORT, service, web

CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
DOCKER = ("docker", "cri-dockerd") if load_spec().runtime == "docker" else ()
NETWORK = () if load_spec().control_plane == "compact" else ("kube-proxy", "flanneld")
NODE = ("kubelet", *NETWORK, "containerd", *DOCKER)


@pytest.fixture
def deployed(lab: Lab, namespace: Namespace) -> Namespace:
    """The Deployment `web` with four pods on all workers. It is created again if an earlier test has moved them."""
    if {pod["spec"].get("nodeName") for pod in namespace.pods("app=web")} != set(lab.workers):
        namespace.delete_all("deployments,replicasets,pods")
    namespace.deploy(web("web", replicas=4, tolerate_lost_node_s=2), service("web"))
    return namespace


def kill(lab: Lab, machine: str, unit: str) -> None:
    """Sends SIGKILL to the service's main process and waits until systemd has started a new one."""
    main_pid = f"$(systemctl show -p MainPID --value {unit})"
    another = f"until new={main_pid} && [ $new -gt 0 ] && [ $new -ne '$old' ]; do sleep 0.1; done"
    lab.ssh(
        machine,
        f"old={main_pid} && [ $old -gt 0 ] && kill -KILL $old && timeout {50 * lab.timeout_factor} sh -c '{another}'",
    )


@pytest.mark.parametrize("unit", CONTROL_PLANE)
def test_a_killed_control_plane_service_recovers_without_data_loss(lab: Lab, deployed: Namespace, unit: str) -> None:
    if lab.spec.control_plane != "separate" and unit in ("kube-controller-manager", "kube-scheduler"):
        pytest.skip("part of the service kube-apiserver")
    deployed.kubectl("create", "configmap", f"before-{unit}", "--from-literal=key=value")
    pods = {pod["metadata"]["uid"] for pod in deployed.pods("app=web")}
    kill(lab, "master-1", unit)
    apiserver_is_ready(lab)
    assert deployed.get("configmap", f"before-{unit}")["data"] == {"key": "value"}
    assert {pod["metadata"]["uid"] for pod in deployed.pods("app=web")} == pods, "no pod was lost or replaced"
    # The cluster still works: adding a replica needs every control plane service.
    replicas = deployed.get("deployment", "web")["spec"]["replicas"] + 1
    deployed.kubectl("scale", "deployment/web", f"--replicas={replicas}")
    deployed.kubectl(
        "wait", "deployment/web", f"--for=jsonpath={{.status.readyReplicas}}={replicas}", "--timeout=90s", timeout_s=100
    )
    deployed.kubectl("scale", "deployment/web", "--replicas=4")
    deployed.kubectl("rollout", "status", "deployment/web", "--timeout=60s", timeout_s=70)
    deployed.kubectl("wait", "deployment/web", "--for=jsonpath={.status.replicas}=4", "--timeout=60s", timeout_s=70)


@pytest.mark.parametrize("unit", NODE)
def test_a_killed_node_service_recovers_and_pods_continue_to_run(lab: Lab, deployed: Namespace, unit: str) -> None:
    worker = lab.workers[0]
    containers = wanted_containers(deployed)
    kill(lab, worker, unit)
    lab.kubectl("wait", f"node/{worker}", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    deployed.kubectl(
        "wait", *(f"pod/{name}" for name in containers), "--for=condition=Ready", "--timeout=60s", timeout_s=70
    )
    assert wanted_containers(deployed) == containers


def wanted_containers(deployed: Namespace) -> dict[str, str]:
    """Returns the container of each pod. Pods that are being deleted are left out, because on a slow machine they exist
    for a while.
    """
    wanted = (pod for pod in deployed.pods("app=web") if "deletionTimestamp" not in pod["metadata"])
    return {pod["metadata"]["name"]: pod["status"]["containerStatuses"][0]["containerID"] for pod in wanted}


@pytest.fixture
def powered_off(lab: Lab, deployed: Namespace, kfs_machines: Machines) -> str:
    """A worker with some of the Deployment's pods, powered off during the test.

    The first worker has a half-open connection to one of them. Its attempts begin earlier, because it soon avoids them.
    """
    worker = lab.workers[-1]
    assert any(pod["spec"]["nodeName"] == worker for pod in deployed.pods("app=web"))
    connect = f"timeout 1 bash -c '</dev/tcp/{deployed.get('service', 'web')['spec']['clusterIP']}/80' 2>/dev/null"
    until_one_hangs = f"echo; for _ in $(seq 5000); do {connect}; [ $? = 124 ] && break; done"
    with Popen(lab.ssh_argv(lab.workers[0], until_one_hangs), stdin=DEVNULL, stdout=PIPE) as attempts:
        assert attempts.stdout is not None and attempts.stdout.readline()
        kfs_machines.cut_power(worker)
    return worker


@pytest.mark.machine
@pytest.mark.workers
def test_pods_of_a_powered_off_worker_are_replaced_and_it_gets_new_ones_later(
    lab: Lab, deployed: Namespace, powered_off: str, kfs_machines: Machines
) -> None:
    lost = [pod["metadata"]["name"] for pod in deployed.pods("app=web") if pod["spec"]["nodeName"] == powered_off]
    client, service_ip = lab.workers[0], deployed.get("service", "web")["spec"]["clusterIP"]
    waiting = f"conntrack -L -p tcp --state SYN_SENT --orig-dst {service_ip} 2>/dev/null"
    lab.kubectl("wait", f"node/{powered_off}", "--for=condition=Ready=Unknown", "--timeout=90s", timeout_s=100)
    for name in lost:
        deployed.kubectl(
            "wait", f"pod/{name}", "--for=jsonpath={.metadata.deletionTimestamp}", "--timeout=60s", timeout_s=70
        )
    deployed.kubectl(
        "wait", "deployment/web", "--for=jsonpath={.status.readyReplicas}=4", "--timeout=90s", timeout_s=100
    )
    assert powered_off not in {pod["spec"]["nodeName"] for pod in deployed.pods("app=web")}
    # The kernel keeps the entries for two minutes, and a new connection from the same port would use them.
    lab.ssh(client, f"timeout {20 * lab.timeout_factor} sh -c 'while {waiting} | grep -q SYN_SENT; do sleep 0.2; done'")

    kfs_machines.undo_all()
    check_that_pods_run_again(lab, deployed, powered_off)


def check_that_pods_run_again(lab: Lab, deployed: Namespace, worker: str) -> None:
    """The old pods of a worker that has returned are deleted, and new ones run on it."""
    replicas = 4 * len(lab.workers)
    deployed.kubectl("scale", "deployment/web", f"--replicas={replicas}")
    deployed.kubectl("rollout", "status", "deployment/web", "--timeout=120s", timeout_s=130)
    assert any(pod["spec"]["nodeName"] == worker for pod in deployed.pods("app=web"))
    stuck = [pod["metadata"]["name"] for pod in deployed.get("pods")["items"] if "deletionTimestamp" in pod["metadata"]]
    for name in stuck:
        deployed.kubectl("wait", f"pod/{name}", "--for=delete", "--timeout=60s", timeout_s=70)


@pytest.fixture
def tolerant(namespace: Namespace) -> Iterator[Namespace]:
    """The Deployment `web` with the default tolerations. Its pods stay on a new node until this node is ready."""
    namespace.delete_all("deployments,replicasets,pods")
    namespace.deploy(web("web", replicas=4))
    yield namespace
    namespace.delete_all("deployments,replicasets,pods")


def test_pods_of_a_node_that_returns_with_another_subnet_are_reachable(lab: Lab, tolerant: Namespace) -> None:
    """Another node gets the subnet before the kubelet registers its deleted node again."""
    worker = lab.workers[-1]
    subnets = lab.get("node", worker)["spec"]["podCIDRs"]
    taken = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "takes-the-subnet"},
        "spec": {"podCIDR": subnets[0], "podCIDRs": subnets},
    }
    lab.kubectl("create", "-f", "-", stdin=json.dumps(taken))
    try:
        lab.kubectl("delete", "node", worker)
        lab.kubectl("wait", f"node/{worker}", "--for=create", "--timeout=60s", timeout_s=70)
        lab.kubectl("wait", f"node/{worker}", "--for=jsonpath={.spec.podCIDR}", "--timeout=60s", timeout_s=70)
        moved = ip_network(lab.get("node", worker)["spec"]["podCIDR"])
        assert str(moved) not in subnets
        limit_s = time.monotonic() + 90 * lab.timeout_factor
        while not (pods := running_on(tolerant, worker)) or any(ip_address(ip) not in moved for ip in pods.values()):
            assert time.monotonic() < limit_s, pods
        client = next(iter(running_on(tolerant, lab.workers[0])))
        for name, ip in pods.items():
            fetch = (
                f"until timeout {2 * lab.timeout_factor} wget -q -O - http://{in_url(ip)}:{PORT}/; do sleep 0.2; done"
            )
            assert (
                tolerant.kubectl(
                    "exec", client, "--", "timeout", str(60 * lab.timeout_factor), "sh", "-c", fetch, timeout_s=70
                ).strip()
                == name
            )
    finally:
        lab.kubectl("delete", "node", "takes-the-subnet")
        lab.start_worker(worker)


def running_on(deployed: Namespace, worker: str) -> dict[str, str]:
    """Returns the address of each web pod on this worker (0.0.0.0 if it has none yet)."""
    return {
        pod["metadata"]["name"]: pod["status"].get("podIP", "0.0.0.0")
        for pod in deployed.pods("app=web")
        if pod["spec"].get("nodeName") == worker
    }
