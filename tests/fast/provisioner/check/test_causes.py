"""Symptoms that look alike get different causes. `tests/search/provisioner/clusters/damaged` plants such faults on real machines."""

from typing import Any

import pytest

from k8sfromscratch.provisioning.check.decisions.machines import judge_machines
from k8sfromscratch.provisioning.check.decisions.objects import judge_objects
from k8sfromscratch.provisioning.model.decisions.addon_pods import AddonPods
from k8sfromscratch.provisioning.model.decisions.observations import Examination, Observed, Service
from k8sfromscratch.provisioning.model.decisions.topology import Etcd


def observe(name: str, **fields: Any) -> Observed:
    is_master = name.startswith("master")
    found = Examination([0], **{"has_etcd_data": is_master, "etcd": Etcd(1, ()) if is_master else None} | fields)
    return Observed(name, name, is_master, found, quota_bytes=1000 * is_master)


@pytest.mark.parametrize(
    ("listening", "cause"), [([10250], "worker: TCP 10250 from master"), ([], "containerd on worker")]
)
def test_a_firewall_is_the_cause_only_if_the_port_is_in_use(listening: list[int], cause: str) -> None:
    worker = observe("worker", listening_ports=listening, problems={"containerd": ("containerd.service", "failed")})
    (finding,) = judge_machines([observe("master", closed_ports=[("worker", 10250, "refused")]), worker])
    assert finding.cause.startswith(cause)


@pytest.mark.parametrize("is_unreadable", [True, False])
@pytest.mark.parametrize(("others", "remedy"), [(0, "kfs cluster restore"), (2, "/var/lib/etcd away")])
def test_a_damaged_member_needs_a_backup_only_without_a_quorum(others: int, remedy: str, is_unreadable: bool) -> None:
    damaged = observe(
        "master", etcd=None, is_etcd_damaged=is_unreadable, services={"etcd.service": Service("crashing")}
    )
    (finding,) = judge_machines([damaged, *(observe(f"master-{number}") for number in range(others))])
    assert remedy in finding.remedy


def test_a_failure_hides_only_what_it_can_explain() -> None:
    problems = {name: (f"{name}.service", "refused") for name in ("kube-scheduler", "containerd", "kubelet")}
    services = {"containerd.service": Service("stopped"), "kfs-backup.timer": Service("stopped")}
    master = observe("master", problems=problems, services=services, wrong_sysctls=["net.ipv4.ip_forward"])
    subjects = [finding.cause.partition(" on ")[0] for finding in judge_machines([master])]
    assert subjects == ["the sysctl net.ipv4.ip_forward is off", *services, "kube-scheduler"]


def test_a_worker_cannot_report_a_restore_of_the_cluster() -> None:
    findings = judge_machines([observe("master"), observe("worker", unfinished="restore")])
    assert all(finding.topic != "etcd" for finding in findings)


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"usage": [("net.netfilter.nf_conntrack_max", 95, 100), ("fs.file-max", 5, 100)]}, "nf_conntrack_max is 100"),
        ({"usage": [("TasksMax of containerd.service", 20, 20)]}, "runs out of processes"),
        ({"unwritable": {"/var/lib/kubelet": "is on a read-only file system"}}, "kubelet is on a read-only"),
    ],
)
def test_an_exhausted_resource_explains_the_crashes_of_a_service(fields: dict[str, Any], words: str) -> None:
    worker = observe("worker", services={"kubelet.service": Service("crashing")}, **fields)
    (finding,) = judge_machines([observe("master"), worker])
    assert finding.cause.startswith("worker") and words in finding.cause
    assert not finding.outlasts_restarts, "a reboot can repair it"


@pytest.mark.parametrize(
    ("of_master", "of_worker", "expected"),
    [
        ("NXDOMAIN", "NOERROR", []),
        ("REFUSED", "REFUSED", []),
        ("NXDOMAIN", "", [("worker", False)]),
        ("", "", [("", True)]),
    ],
)
def test_a_cluster_may_lack_name_servers_but_a_single_machine_may_not(
    of_master: str, of_worker: str, expected: list[tuple[str, bool]]
) -> None:
    machines = [observe("master", name_servers={"a": of_master}), observe("worker", name_servers={"a": of_worker})]
    assert [(finding.machine, finding.is_warning) for finding in judge_machines(machines)] == expected


def test_the_interrupted_removal_of_a_node_needs_the_confirmation_again() -> None:
    found = {"drained": ["listed", "leaving"], "unavailable": {}} | dict.fromkeys(
        ("nodes", "moving", "missing", "edited"), ()
    )
    findings = judge_objects(found, AddonPods([], [], [], [], ["listed"]), ())
    assert [each.remedy for each in findings] == ["run `kfs cluster apply`", "run `kfs cluster apply --prune`"]
