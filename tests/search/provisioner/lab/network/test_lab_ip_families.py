"""Pods, Services, DNS and load balancers have an address of each IP family of the lab, and all of them work."""

import time
from typing import Any

import pytest

from k8sfromscratch.provisioning.model.ip_families import list_versions
from tests.support.provisioner.lab.fixtures import Lab, Namespace, in_url
from tests.support.provisioner.lab.load_balancers import fetch
from tests.support.provisioner.lab.workloads import PORT, idle, service, web


@pytest.fixture(scope="module")
def served(lab: Lab, namespace: Namespace) -> Namespace:
    """Creates the Deployment and the Service `web`, which has all families, and a pod `client`."""
    client = idle("client", node=lab.workers[0])
    addresses = {"fieldRef": {"fieldPath": "status.podIPs"}}
    client["spec"]["containers"][0]["env"] = [{"name": "POD_IPS", "valueFrom": addresses}]
    exposed = service("web", kind="LoadBalancer")
    exposed["spec"]["ipFamilyPolicy"] = "PreferDualStack"
    namespace.apply(web("web", replicas=2 * len(lab.workers)), exposed, client)
    namespace.kubectl("rollout", "status", "deployment/web", "--timeout=90s", timeout_s=100)
    namespace.kubectl("wait", "pod/client", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    return namespace


def versions(addresses: list[str]) -> list[int]:
    return [6 if ":" in address else 4 for address in addresses]


def run(served: Namespace, command: str) -> str:
    return served.kubectl("exec", "client", "--", "sh", "-c", command, timeout_s=90).strip()


def test_pods_and_services_have_an_address_of_each_family(lab: Lab, served: Namespace) -> None:
    wanted = list_versions(lab.spec.ip_families)
    client: dict[str, Any] = served.get("pod", "client")
    addresses = [entry["ip"] for entry in client["status"]["podIPs"]]
    assert versions(addresses) == versions([entry["ip"] for entry in client["status"]["hostIPs"]]) == wanted
    assert run(served, "echo $POD_IPS") == ",".join(addresses)
    assert [line.split()[0] for line in run(served, "grep client /etc/hosts").splitlines()] == addresses
    assert versions(served.get("service", "web")["spec"]["clusterIPs"]) == wanted


def test_all_addresses_work(lab: Lab, served: Namespace) -> None:
    spec = served.get("service", "web")["spec"]
    urls = [f"http://{in_url(address)}/" for address in spec["clusterIPs"]]
    urls += [
        f"http://{in_url(entry['ip'])}:{PORT}/" for pod in served.pods("app=web") for entry in pod["status"]["podIPs"]
    ]
    urls += [
        f"http://{in_url(address)}:{spec['ports'][0]['nodePort']}/"
        for machine in lab.spec.machines
        for address in lab.spec.node_addresses(machine)
    ]
    once = f"timeout {2 * lab.timeout_factor} wget -q -O /dev/null $url"
    again = f"for i in $(seq 10); do {once} && continue 2; sleep 1; done; echo $url"
    assert run(served, f"for url in {' '.join(urls)}; do {again}; done") == ""


def test_names_have_a_record_of_each_family(lab: Lab, served: Namespace) -> None:
    name = f"web.{served.name}.svc.{lab.spec.cluster_domain}"
    for address in served.get("service", "web")["spec"]["clusterIPs"]:
        kind = "AAAA" if ":" in address else "A"
        assert address in run(served, f"nslookup -type={kind} {name}")
        assert name in run(served, f"nslookup {address}")


def test_this_host_reaches_the_load_balancer_with_each_family(lab: Lab, served: Namespace) -> None:
    limit_s = time.monotonic() + 30 * lab.timeout_factor
    count = len(list_versions(lab.spec.ip_families))
    while True:
        ingress = (served.get("service", "web")["status"].get("loadBalancer") or {}).get("ingress") or []
        if len(ingress) == count and all(fetch(entry["ip"]) for entry in ingress):
            return
        assert time.monotonic() < limit_s, ingress
