"""All ways to reach a pod: by address over the overlay, by Service address, by name, and by node port."""

import subprocess
import urllib.request
from functools import partial
from typing import Any

import pytest

from tests.support.provisioner.lab.fixtures import Lab, Namespace, in_url
from tests.support.provisioner.lab.workloads import PORT, idle, service, web

pytestmark = pytest.mark.machine


@pytest.fixture(scope="module")
def served(lab: Lab, namespace: Namespace) -> Namespace:
    """Creates a Deployment and a NodePort Service `web`, and a pod `client-WORKER` on each worker."""
    clients = [idle(f"client-{worker}", node=worker) for worker in lab.workers]
    namespace.apply(web("web", replicas=2 * len(lab.workers)), service("web", kind="NodePort"), *clients)
    namespace.kubectl("rollout", "status", "deployment/web", "--timeout=90s", timeout_s=100)
    for worker in lab.workers:
        namespace.kubectl("wait", f"pod/client-{worker}", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    return namespace


def fetch(namespace: Namespace, client: str, url: str) -> str:
    """Returns the output of `wget` in the pod. Retries up to 20 times until routes and rules are complete."""
    loop = (
        f"for i in $(seq 20); do timeout {2 * namespace.lab.timeout_factor} wget -q -O - {url} && exit 0; sleep 1; done;"
        " exit 1"
    )
    return namespace.kubectl("exec", client, "--", "sh", "-c", loop).strip()


def pods_of(namespace: Namespace) -> dict[str, Any]:
    return {pod["metadata"]["name"]: pod for pod in namespace.pods("app=web")}


def on_other_machine(lab: Lab, namespace: Namespace) -> tuple[str, str, str]:
    """Returns the name of a client pod, and the name and address of a web pod on another machine."""
    here = lab.workers[0]
    for name, pod in pods_of(namespace).items():
        if pod["spec"]["nodeName"] != here:
            return f"client-{here}", name, pod["status"]["podIP"]
    pytest.fail("no web pod on another machine")


@pytest.mark.workers
def test_a_pod_reaches_a_pod_on_another_machine(lab: Lab, served: Namespace) -> None:
    client, name, address = on_other_machine(lab, served)
    assert fetch(served, client, f"http://{in_url(address)}:{PORT}/") == name


@pytest.mark.workers
def test_packets_between_machines_are_vxlan_on_the_wire(lab: Lab, served: Namespace) -> None:
    if lab.spec.backend != "vxlan" or lab.spec.direct_routing:
        pytest.skip(f"the lab uses the backend {lab.spec.backend} or direct routes")
    client, _, address = on_other_machine(lab, served)
    source = lab.node_address(lab.workers[0])
    capture = f"timeout {60 * lab.timeout_factor} tcpdump -n -l -T vxlan -i any src host {source} and udp port 8472"
    with subprocess.Popen(
        lab.ssh_argv(lab.workers[0], capture),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as tcpdump:
        assert tcpdump.stdout is not None and tcpdump.stderr is not None
        for line in tcpdump.stderr:
            if "listening on" in line:
                break
        fetch(served, client, f"http://{in_url(address)}:{PORT}/")
        # Other pods of this machine send packets too, so the capture lasts until one for this pod appears.
        packets = ""
        for line in tcpdump.stdout:
            packets += line
            if f"> {address}." in line:
                break
        tcpdump.kill()
    assert "VXLAN, flags [I] (0x08), vni 1" in packets
    assert f"> {address}." in packets, "the inner packet is the pod's own, with its address untouched"


@pytest.mark.workers
def test_a_pod_sees_the_clients_address(lab: Lab, served: Namespace) -> None:
    client, name, address = on_other_machine(lab, served)
    fetch(served, client, f"http://{in_url(address)}:{PORT}/")
    client_address = served.get("pod", client)["status"]["podIP"]
    lab.wait_until(lambda: client_address in served.kubectl("logs", name), f"{name} logs {client_address}")


def test_service_by_cluster_ip(lab: Lab, served: Namespace) -> None:
    cluster_ip = served.get("service", "web")["spec"]["clusterIP"]
    for worker in lab.workers:
        assert fetch(served, f"client-{worker}", f"http://{in_url(cluster_ip)}/") in pods_of(served)


def test_a_service_balances_over_machines(lab: Lab, served: Namespace) -> None:
    cluster_ip = served.get("service", "web")["spec"]["clusterIP"]
    loop = f"for i in $(seq 40); do timeout {2 * lab.timeout_factor} wget -q -O - http://{in_url(cluster_ip)}/ || true; done"
    pods = pods_of(served)

    def find_machines() -> set[str]:
        answers = served.kubectl("exec", f"client-{lab.workers[0]}", "--", "sh", "-c", loop).split()
        return {pods[name]["spec"]["nodeName"] for name in answers}

    # kube-proxy adds the last endpoints a moment after their pods are ready.
    lab.wait_until(lambda: find_machines() == set(lab.workers), "pods of all workers answer")


@pytest.mark.parametrize("form", ["web", "web.{namespace}", "web.{namespace}.svc.{domain}"])
def test_service_by_name(lab: Lab, served: Namespace, form: str) -> None:
    name = form.format(namespace=served.name, domain=lab.spec.cluster_domain)
    assert fetch(served, f"client-{lab.workers[-1]}", f"http://{name}/") in pods_of(served)


def test_a_node_port_works_on_every_machine_from_outside(lab: Lab, served: Namespace) -> None:
    port = served.get("service", "web")["spec"]["ports"][0]["nodePort"]
    pods = pods_of(served)

    def is_served(url: str) -> bool:
        try:
            with urllib.request.urlopen(url, timeout=10 * lab.timeout_factor) as answer:
                return answer.read().decode().strip() in pods
        except OSError:
            return False  # kube-proxy has not added the rule yet

    for machine in lab.spec.machines:
        url = f"http://{in_url(lab.node_address(machine.name))}:{port}/"
        lab.wait_until(partial(is_served, url), f"a pod answers at {url}")


def test_a_pod_reaches_the_apiserver_by_its_service(lab: Lab, served: Namespace) -> None:
    # The apiserver answers to a line that is not TLS, and closes the connection. Without it, nc waits for its time limit.
    reach = f"echo | nc -w {20 * lab.timeout_factor} {lab.spec.api_service_address} 443"
    done = lab.kubectl_result("--namespace", served.name, "exec", f"client-{lab.workers[0]}", "--", "sh", "-c", reach)
    assert done.returncode == 0, done.stderr.decode()
