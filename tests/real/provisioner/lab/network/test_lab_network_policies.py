"""NetworkPolicies in a cluster: they apply on all machines, from a pod's first packet on."""

import re
from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.provisioner.lab.fixtures import Lab, Namespace, in_url
from tests.support.provisioner.lab.workloads import PORT, idle, service, web


def policy(name: str, app: str, **spec: Any) -> dict[str, Any]:
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name},
        "spec": {"podSelector": {"matchLabels": {"app": app}}, **spec},
    }


@pytest.fixture(scope="module")
def served(lab: Lab, namespace: Namespace) -> Namespace:
    """Creates the Deployment and Service `web` with a pod on each worker, and a pod `client-WORKER` on each."""
    clients = [idle(f"client-{worker}", node=worker) for worker in lab.workers]
    namespace.apply(web("web", replicas=2 * len(lab.workers)), service("web"), *clients)
    namespace.kubectl("rollout", "status", "deployment/web", "--timeout=90s", timeout_s=100)
    for worker in lab.workers:
        namespace.kubectl("wait", f"pod/client-{worker}", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    return namespace


@pytest.fixture(autouse=True)
def _delete_policies(served: Namespace) -> Iterator[None]:
    yield
    served.delete_all("networkpolicies")


def wait_until(namespace: Namespace, client: str, *, reaches: bool) -> None:
    """Waits until the client reaches the Service `web` and all addresses of its pods, or neither."""
    addresses = [entry["ip"] for pod in namespace.pods("app=web") for entry in pod["status"]["podIPs"]]
    urls = [*(f"http://{in_url(address)}:{PORT}/" for address in addresses), "http://web/"]
    attempt = f"timeout {(5 if reaches else 1) * namespace.lab.timeout_factor} wget -q -O - $url >/dev/null 2>&1"
    wrong = f"{'!' if reaches else ''} {attempt}"
    # The attempts run at the same time, because each blocked one lasts until its time limit.
    check = f"""[ -z "$(for url in {" ".join(urls)}; do (if {wrong}; then echo $url; fi) & done; wait)" ]"""
    namespace.kubectl(
        "exec", client, "--", "sh", "-c", f"for i in $(seq 30); do ({check}) && exit 0; sleep 1; done; exit 1",
        timeout_s=300,
    )  # fmt: skip


def test_a_policy_allows_only_its_peers_on_all_machines(lab: Lab, served: Namespace) -> None:
    first, *others = (f"client-{worker}" for worker in lab.workers)
    served.apply(policy("web", "web"))
    for client in (first, *others):
        wait_until(served, client, reaches=False)
    served.apply(policy("web", "web", ingress=[{"from": [{"podSelector": {"matchLabels": {"app": first}}}]}]))
    wait_until(served, first, reaches=True)
    for client in others:
        wait_until(served, client, reaches=False)
    # The kubelets' probes are not affected.
    served.kubectl("wait", "pod", "-l", "app=web", "--for=condition=Ready", "--timeout=50s")
    served.kubectl("delete", "networkpolicy", "web")
    for client in others:
        wait_until(served, client, reaches=True)


def test_a_policy_applies_to_the_first_packet_of_a_pod(lab: Lab, served: Namespace) -> None:
    """A pod without permission to send tries to connect from its first moment on."""
    served.apply(policy("silent", "silent", policyTypes=["Egress"]))
    address = served.pods("app=web")[0]["status"]["podIP"]
    count = f"n=0; for i in $(seq 10); do nc -w 1 {address} {PORT} </dev/null && n=$((n+1)); done; echo connected $n"
    for worker in lab.workers:
        pod = idle(f"silent-{worker}", node=worker)
        pod["metadata"]["labels"] = {"app": "silent"}
        pod["spec"] |= {"restartPolicy": "Never"}
        pod["spec"]["containers"][0]["command"] = ["sh", "-c", count]
        served.apply(pod)
    for worker in lab.workers:
        name = f"pod/silent-{worker}"
        served.kubectl("wait", name, "--for=jsonpath={.status.phase}=Succeeded", "--timeout=90s", timeout_s=100)
        assert re.findall(r"connected \d+", served.kubectl("logs", name)) == ["connected 0"]


def test_the_published_policy_for_dns_allows_dns_only(lab: Lab, served: Namespace) -> None:
    client = f"client-{lab.workers[0]}"
    dns = {
        "to": [
            {
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}},
                "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}},
            }
        ],
        "ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}],
    }
    served.apply(policy("dns", client, policyTypes=["Egress"], egress=[dns]))
    wait_until(served, client, reaches=False)
    served.kubectl("exec", client, "--", "nslookup", f"web.{served.name}.svc.cluster.local")
