"""Services of type LoadBalancer: this host reaches them, and another node takes the address of a lost one."""

import json
import subprocess
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise

import pytest

from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.tools.testing.machines import Machines
from tests.support.provisioner.lab.fixtures import Lab, Namespace, in_url
from tests.support.provisioner.lab.load_balancers import fetch
from tests.support.provisioner.lab.workloads import service, web

REQUESTS_PER_S = 50


def address_of(namespace: Namespace, name: str, timeout_s: float = 50) -> str:
    ingress = "{.status.loadBalancer.ingress[0].ip}"
    namespace.kubectl("wait", f"service/{name}", f"--for=jsonpath={ingress}", f"--timeout={timeout_s:.0f}s")
    return namespace.kubectl("get", f"service/{name}", "-o", f"jsonpath={ingress}")


def holder_of(lab: Lab, address: str) -> str:
    """Returns the machine whose hardware address this host has for the address."""
    (entry,) = json.loads(subprocess.check_output(["ip", "-json", "neighbor", "show", "to", address]))
    (node,) = (
        neighbor["dst"]
        for neighbor in json.loads(subprocess.check_output(["ip", "-json", "neighbor"]))
        if neighbor.get("lladdr") == entry["lladdr"]
        and neighbor["dst"] != address
        and neighbor["dst"] in {str(machine.address) for machine in lab.spec.machines}
    )
    return next(machine.name for machine in lab.spec.machines if str(machine.address) == node)


@pytest.fixture
def deployed(lab: Lab, namespace: Namespace) -> Iterator[Namespace]:
    namespace.deploy(web("web", replicas=2 * len(lab.workers)))
    yield namespace
    namespace.delete_all("services")


@pytest.mark.machine
def test_the_host_reaches_an_exposed_deployment(lab: Lab, deployed: Namespace, request: pytest.FixtureRequest) -> None:
    started_s = time.monotonic()
    deployed.kubectl(
        "expose", "deployment/web", "--name=exposed", "--type=LoadBalancer", "--port=80", "--target-port=8080"
    )
    address = address_of(deployed, "exposed")
    while (answer := fetch(address)) is None:
        assert time.monotonic() < started_s + 60 * lab.timeout_factor
    request.node.user_properties.append(("first_answer_s", time.monotonic() - started_s))  # for `make bench`
    assert answer in {pod["metadata"]["name"] for pod in deployed.pods("app=web")}


def test_pods_see_the_clients_address_with_the_policy_local(lab: Lab, deployed: Namespace) -> None:
    local = service("local", kind="LoadBalancer")
    local["spec"] |= {"externalTrafficPolicy": "Local", "selector": {"app": "web"}}
    deployed.apply(local)
    address = address_of(deployed, "local")

    def is_logged() -> bool:
        """At first, the rules of an earlier Service with this address may still apply."""
        name = fetch(address)
        return name is not None and lab.host_address in deployed.kubectl("logs", name)

    lab.wait_until(is_logged, "a pod logs the address of this host")
    port = deployed.get("service", "local")["spec"]["healthCheckNodePort"]
    nodes = [pod["spec"]["nodeName"] for pod in deployed.pods("app=web")]
    wanted = {each.name: (200 if each.name in nodes else 503, nodes.count(each.name)) for each in lab.spec.machines}
    lab.wait_until(lambda: {name: fetch_health(lab, name, port) for name in wanted} == wanted, f"health is {wanted}")


def fetch_health(lab: Lab, machine: str, port: int) -> tuple[int, int] | None:
    """Returns the status and the number of local endpoints, or None if the node has not opened the port yet."""
    try:
        with urllib.request.urlopen(f"http://{in_url(lab.node_address(machine))}:{port}/", timeout=30) as answer:
            return answer.status, json.load(answer)["localEndpoints"]
    except urllib.error.HTTPError as error:
        with error:
            return error.code, json.load(error)["localEndpoints"]
    except OSError:
        return None


def test_only_the_source_ranges_can_connect(lab: Lab, deployed: Namespace) -> None:
    limited = service("limited", kind="LoadBalancer")
    limited["spec"]["selector"] = {"app": "web"}
    deployed.apply(limited)
    address = address_of(deployed, "limited")
    lab.wait_until(lambda: fetch(address), "the Service answers without source ranges")
    suffix = "/128" if ":" in lab.host_address else "/32"
    for ranges, is_allowed in ((["203.0.113.0/24", "2001:db8::/64"], False), ([lab.host_address + suffix], True)):
        deployed.kubectl("patch", "service/limited", "-p", json.dumps({"spec": {"loadBalancerSourceRanges": ranges}}))
        limit_s = time.monotonic() + 60 * lab.timeout_factor
        while (fetch(address) is not None) != is_allowed:
            assert time.monotonic() < limit_s


@pytest.fixture
def announced(lab: Lab, namespace: Namespace, kfs_machines: Machines) -> Iterator[tuple[str, MachineSpec]]:
    """Yields the address of the Service `remote`, and the machine that announces it. Its pods run elsewhere."""
    keep = lab.workers[0]
    remote = web("remote", replicas=1)
    remote["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": keep}
    namespace.deploy(remote, service("remote", kind="LoadBalancer"))
    label = "node.kubernetes.io/exclude-from-external-load-balancers"
    lab.kubectl("label", "node", keep, *lab.masters, f"{label}=true")
    machine = lab.spec.machine(lab.workers[-1])
    try:
        address = address_of(namespace, "remote")
        limit_s = time.monotonic() + 60 * lab.timeout_factor
        while fetch(address) is None or holder_of(lab, address) != machine.name:
            assert time.monotonic() < limit_s
        lab.kubectl("label", "node", keep, *lab.masters, f"{label}-")
        yield address, machine
    finally:
        lab.kubectl("label", "node", keep, *lab.masters, f"{label}-")
        kfs_machines.undo_all()
        # The containers of this machine restart, so the next test gets new pods.
        namespace.delete_all("services,deployments,replicasets,pods")


class Traffic:
    """Sends requests to an address, each in its own connection, and keeps the times of the answers."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._answered_s: list[float] = []
        self._changed = threading.Condition()
        self._stopped = threading.Event()

    def __enter__(self) -> "Traffic":
        self._thread = threading.Thread(target=self._run)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._thread.join()

    def _run(self) -> None:
        with ThreadPoolExecutor(REQUESTS_PER_S) as senders:
            while not self._stopped.wait(1 / REQUESTS_PER_S):
                senders.submit(self._request)

    def _request(self) -> None:
        if fetch(self._address, timeout_s=0.5) is not None:
            with self._changed:
                self._answered_s.append(time.monotonic())
                self._changed.notify()

    def wait_for_answers(self, count: int, timeout_s: float) -> None:
        """Waits for this number of answers after now."""
        known = len(self._answered_s)
        with self._changed:
            assert self._changed.wait_for(lambda: len(self._answered_s) >= known + count, timeout_s)

    def find_longest_gap_s(self) -> float:
        times = sorted(self._answered_s)
        return max(later - earlier for earlier, later in pairwise(times))


def test_another_node_takes_the_address_of_a_powered_off_one(
    lab: Lab, announced: tuple[str, MachineSpec], kfs_machines: Machines, request: pytest.FixtureRequest
) -> None:
    address, machine = announced
    with Traffic(address) as traffic:
        traffic.wait_for_answers(REQUESTS_PER_S, 30 * lab.timeout_factor)
        kfs_machines.cut_power(machine.name)
        traffic.wait_for_answers(2 * REQUESTS_PER_S, 60 * lab.timeout_factor)
    request.node.user_properties.append(("failover_s", traffic.find_longest_gap_s()))  # for `make bench`
