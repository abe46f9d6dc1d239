"""A cluster with three masters: an etcd cluster, an apiserver on each master, and no effect on the workers' pods if the
leading master loses power.

These tests are collected if the lab has several masters.
"""

import json
import os
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from k8sfromscratch.tools.testing.machines import Machines
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import idle, service, web

LEASES = ("kube-controller-manager", "kube-scheduler")


class Etcd:
    """Runs upstream's etcdctl against the lab's members, with the apiservers' certificate."""

    def __init__(self, lab: Lab) -> None:
        self.addresses = {
            machine.name: str(machine.address) for machine in lab.spec.machines if machine.role == "master"
        }
        self._timeout_factor = lab.timeout_factor
        pki = lab.provider.kubeconfig.parent / "pki"
        certificate = (f"--cert={pki / 'apiserver-etcd-client.crt'}", f"--key={pki / 'apiserver-etcd-client.key'}")
        self._etcdctl = ["etcdctl", f"--cacert={pki / 'etcd' / 'ca.crt'}", *certificate, "--write-out=json"]

    def run(self, *words: str, at: list[str], check: bool = True) -> Any:
        """Returns etcdctl's output as JSON, or None if the command is allowed to fail and does."""
        endpoints = ",".join(f"https://{self.addresses[master]}:2379" for master in at)
        done = subprocess.run(
            [*self._etcdctl, f"--endpoints={endpoints}", *words],
            env={**os.environ, "ETCDCTL_API": "3"},
            capture_output=True,
            text=True,
            timeout=60 * self._timeout_factor,
            check=False,
        )
        if done.returncode != 0:
            assert not check, f"etcdctl {' '.join(words)}: {done.stderr}"
            return None
        return json.loads(done.stdout)

    def status(self, at: list[str]) -> dict[str, Any]:
        """Returns the status of each master's member."""
        names = {f"https://{address}:2379": name for name, address in self.addresses.items()}
        return {names[each["Endpoint"]]: each["Status"] for each in self.run("endpoint", "status", at=at)}

    def leader(self, at: list[str]) -> str | None:
        """Returns the leading master if all members agree on it."""
        status = self.status(at)
        leaders = {each["leader"] for each in status.values()}
        return next((name for name, each in status.items() if leaders == {each["header"]["member_id"]}), None)


@pytest.fixture(scope="module")
def etcd(lab: Lab, needs: Any) -> Etcd:
    needs("etcdctl")
    return Etcd(lab)


@pytest.fixture(scope="module")
def deployed(lab: Lab, namespace: Namespace) -> Namespace:
    namespace.apply(web("web", replicas=2), service("web"), idle("client", node=lab.workers[0]))
    namespace.kubectl("rollout", "status", "deployment/web", "--timeout=90s", timeout_s=100)
    namespace.kubectl("wait", "pod/client", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    return namespace


def apiservers(lab: Lab) -> set[str]:
    """Returns the endpoints of the Service `kubernetes`."""
    return {
        address["ip"] for subset in lab.get("endpoints", "kubernetes")["subsets"] for address in subset["addresses"]
    }


def holders(lab: Lab) -> dict[str, str]:
    """Returns the master that holds the lease of each elected component. It is the part of the holder's name before the
    first underscore.
    """
    leases = {
        lease["metadata"]["name"]: lease["spec"].get("holderIdentity") or ""
        for lease in lab.get("leases", "--namespace=kube-system")["items"]
    }
    return {name: leases[name].partition("_")[0] for name in LEASES}


def ready_since(lab: Lab, node: str) -> str:
    (ready,) = [
        condition for condition in lab.get("node", node)["status"]["conditions"] if condition["type"] == "Ready"
    ]
    assert ready["status"] == "True"
    return str(ready["lastTransitionTime"])


def test_each_master_has_a_started_etcd_member_and_there_is_one_leader(lab: Lab, etcd: Etcd) -> None:
    members = etcd.run("member", "list", at=lab.masters)["members"]
    assert sorted(member["name"] for member in members) == lab.masters
    # A member that was never started has no client URLs.
    assert sorted(url for member in members for url in member["clientURLs"]) == sorted(
        f"https://{address}:2379" for address in etcd.addresses.values()
    )
    assert etcd.leader(lab.masters) in lab.masters


def test_each_apiserver_works_and_is_an_endpoint_of_the_service(lab: Lab, etcd: Etcd) -> None:
    for master in lab.masters:
        assert lab.through(master).kubectl("get", "--raw", "/readyz") == "ok"
    assert apiservers(lab) == set(etcd.addresses.values())


def test_a_worker_reaches_all_apiservers_through_its_balancer(lab: Lab, etcd: Etcd) -> None:
    page = "import urllib.request; print(urllib.request.urlopen('http://127.0.0.1:10246/metrics').read().decode())"
    read = f'/opt/k8sfromscratch/bin/python -c "{page}"'
    wanted = {f'apiserver_balancer_backend_up{{backend="{address}:6443"}} 1.0' for address in etcd.addresses.values()}
    lab.wait_until(lambda: wanted <= set(lab.ssh(lab.workers[0], read).splitlines()), "all backends are up")
    assert "server: https://127.0.0.1:6444" in lab.ssh(lab.workers[0], "cat /etc/kubernetes/kubelet.kubeconfig")


@pytest.fixture
def before(lab: Lab, deployed: Namespace) -> dict[str, str]:
    """Returns since when each worker has been Ready, before any master is lost."""
    return {worker: ready_since(lab, worker) for worker in lab.workers}


@pytest.fixture
def lost(lab: Lab, etcd: Etcd, before: dict[str, str], kfs_machines: Machines) -> Iterator[str]:
    """Powers off the master that leads etcd and holds all leases. It is powered on after the test."""
    victim = lab.masters[0]
    others = [master for master in lab.masters if master != victim]
    try:
        for other in others:
            lab.ssh(other, f"systemctl stop {' '.join(LEASES)}")
        lab.wait_until(lambda: set(holders(lab).values()) == {victim}, f"{victim} holds the leases", 90)
    finally:
        for other in others:
            lab.ssh(other, f"systemctl start {' '.join(LEASES)}")
    leader = etcd.leader(lab.masters)
    assert leader is not None
    if leader != victim:
        etcd.run("move-leader", f"{etcd.status([victim])[victim]['header']['member_id']:x}", at=[leader], check=False)
    lab.wait_until(lambda: etcd.leader(lab.masters) == victim, f"{victim} leads etcd")
    with kfs_machines.cut_power(victim):
        yield victim
    lab.wait_until(lambda: lab.kubectl("get", "--raw", "/readyz", check=False) == "ok", f"{victim} is ready", 120)


@pytest.fixture
def left(lab: Lab, lost: str) -> Lab:
    """The lab with the apiserver of a remaining master."""
    return lab.through(next(master for master in lab.masters if master != lost))


@pytest.mark.timeout(1200)
def test_the_cluster_survives_the_loss_of_its_leading_master(
    lab: Lab, etcd: Etcd, deployed: Namespace, before: dict[str, str], left: Lab, lost: str, kfs_machines: Machines
) -> None:
    check_that_writes_continue_after_an_election(lab, etcd, deployed, left, lost)
    check_that_another_masters_controllers_and_scheduler_take_over(lab, deployed, left, lost)
    check_that_the_lost_apiserver_is_removed_from_the_endpoints(lab, etcd, left, lost)
    check_that_pods_on_a_worker_can_use_dns_and_services(lab, deployed, left)
    check_that_the_lost_master_is_noticed_and_all_workers_stay_ready(lab, before, left, lost)
    kfs_machines.undo_all()
    check_that_the_master_returns_and_catches_up(lab, etcd, deployed, left, lost)
    check_that_the_cluster_works_with_three_masters_again(lab, deployed)


def check_that_writes_continue_after_an_election(
    lab: Lab, etcd: Etcd, deployed: Namespace, left: Lab, lost: str
) -> None:
    others = [master for master in lab.masters if master != lost]
    create = (
        "--namespace",
        deployed.name,
        "create",
        "configmap",
        "after-the-loss",
        "--from-literal=key=value",
        "--request-timeout=5s",
    )

    def created() -> bool:
        done = left.kubectl_result(*create)
        # A write whose response was lost with the leader may have succeeded.
        return done.returncode == 0 or b"AlreadyExists" in done.stderr

    lab.wait_until(created, "a ConfigMap is created")
    assert left.get("configmap", "after-the-loss", "--namespace", deployed.name)["data"] == {"key": "value"}
    lab.wait_until(lambda: etcd.leader(others) in others, "one of the others leads")


def check_that_another_masters_controllers_and_scheduler_take_over(
    lab: Lab, deployed: Namespace, left: Lab, lost: str
) -> None:
    left.kubectl("--namespace", deployed.name, "scale", "deployment/web", "--replicas=4")
    wait = ("wait", "deployment/web", "--for=jsonpath={.status.readyReplicas}=4", "--timeout=90s")
    left.kubectl("--namespace", deployed.name, *wait, timeout_s=100)
    assert lost not in holders(left).values()


def check_that_the_lost_apiserver_is_removed_from_the_endpoints(lab: Lab, etcd: Etcd, left: Lab, lost: str) -> None:
    remaining = {address for name, address in etcd.addresses.items() if name != lost}
    lab.wait_until(lambda: apiservers(left) == remaining, "its address is gone")


def check_that_pods_on_a_worker_can_use_dns_and_services(lab: Lab, deployed: Namespace, left: Lab) -> None:
    loop = "for i in $(seq 20); do timeout 2 wget -q -O - http://web/ && exit 0; sleep 1; done; exit 1"
    answer = left.kubectl("--namespace", deployed.name, "exec", "client", "--", "sh", "-c", loop)
    assert answer.startswith("web-")
    reach = f"nc -w 3 {lab.spec.api_service_address} 443 </dev/null"
    for _ in lab.masters * 2:
        left.kubectl("--namespace", deployed.name, "exec", "client", "--", "sh", "-c", reach)


def check_that_the_lost_master_is_noticed_and_all_workers_stay_ready(
    lab: Lab, before: dict[str, str], left: Lab, lost: str
) -> None:
    left.kubectl("wait", f"node/{lost}", "--for=condition=Ready=Unknown", "--timeout=90s", timeout_s=100)
    assert {worker: ready_since(left, worker) for worker in lab.workers} == before


def check_that_the_master_returns_and_catches_up(
    lab: Lab, etcd: Etcd, deployed: Namespace, left: Lab, lost: str
) -> None:
    left.kubectl("wait", "node", "--all", "--for=condition=Ready", "--timeout=120s", timeout_s=130)
    lab.wait_until(lambda: apiservers(left) == set(etcd.addresses.values()), "all apiservers are endpoints")
    assert lab.through(lost).get("configmap", "after-the-loss", "--namespace", deployed.name)["data"] == {
        "key": "value"
    }

    def the_same() -> bool:
        revision = min(status["header"]["revision"] for status in etcd.status(lab.masters).values())
        hashes = etcd.run("endpoint", "hashkv", f"--rev={revision}", at=lab.masters, check=False)
        return (
            hashes is not None
            and len(hashes) == 3
            and len({(each["HashKV"]["hash"], each["HashKV"].get("compact_revision")) for each in hashes}) == 1
        )

    lab.wait_until(the_same, "all members hold the same")
    assert etcd.leader(lab.masters) in lab.masters


def check_that_the_cluster_works_with_three_masters_again(lab: Lab, deployed: Namespace) -> None:
    """Any master may hold the leases now, because the controllers of every master can do the work."""
    deployed.kubectl("scale", "deployment/web", "--replicas=2")
    deployed.kubectl("wait", "deployment/web", "--for=jsonpath={.status.replicas}=2", "--timeout=60s", timeout_s=70)
    lab.kubectl("get", "--raw", "/readyz")
