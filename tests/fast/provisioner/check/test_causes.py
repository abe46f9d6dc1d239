"""Symptoms that look alike get different causes. `tests/search/provisioner/clusters/damaged` plants such faults on real machines."""

from typing import Any

import pytest

from k8sfromscratch.provisioning.check.decisions.machines import judge_machines
from k8sfromscratch.provisioning.check.decisions.objects import judge_objects
from k8sfromscratch.provisioning.check.decisions.observations import Examination, Observed, Service
from k8sfromscratch.provisioning.check.decisions.pod_tests import judge_pod_test
from k8sfromscratch.provisioning.members.decisions.topology import Etcd
from k8sfromscratch.provisioning.rollout.decisions.addon_pods import AddonPods

BOTH = ["small", "full"]


def observe(name: str, **fields: Any) -> Observed:
    is_master = name.startswith("master")
    found = Examination([0], **{"has_etcd_data": is_master, "etcd": Etcd(1, ()) if is_master else None} | fields)
    return Observed(name, name, is_master, found, quota_bytes=1000 * is_master)


@pytest.mark.parametrize(("listening", "cause"), [([10250], "TCP 10250 from master"), ([], "containerd on worker")])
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


@pytest.mark.parametrize(
    ("to_a", "to_b", "service", "cause"),
    [
        ([], [], "timed out", "a does not forward the packets of pods"),
        (BOTH, BOTH, "timed out", "pods on a reach no Service (timed out)"),
        (BOTH, [], "", "UDP 8472 from a to b is blocked"),
        (BOTH, ["small"], "", "packets of full size (1450 bytes) from a to b are lost"),
    ],
)
def test_lost_packets_have_one_cause(to_a: list[str], to_b: list[str], service: str, cause: str) -> None:
    pods = {"a": {"received": {"b": to_a}, "service": service, "mtu": 1450}, "b": {"received": {"a": to_b}}}
    result = {"pods": pods} | dict.fromkeys(("refused", "volume", "metrics", "left"), "")
    assert [each.cause for each in judge_pod_test(result, "UDP 8472", [])] == [cause]


@pytest.mark.parametrize(
    ("api", "dns", "failures"),
    [("", "timed out", []), ("", "Name or service not known", ["DNS"]), ("timed out", "timed out", ["Services"])],
)
def test_another_plugin_needs_no_hairpin_mode(api: str, dns: str, failures: list[str]) -> None:
    pod = {"received": {"b": BOTH}, "service": "timed out", "api": api, "dns": dns}
    result = {"pods": {"a": pod, "b": {"received": {"a": BOTH}}}} | dict.fromkeys(
        ("refused", "volume", "metrics", "left"), ""
    )
    findings = judge_pod_test(result, "the pods' traffic", [], has_flannel=False)
    assert [each.topic for each in findings if not each.is_warning] == failures
    assert ("hairpin" in findings[0].remedy) == (not api)


def test_the_interrupted_removal_of_a_node_needs_the_confirmation_again() -> None:
    found = {"drained": ["listed", "leaving"], "unavailable": {}} | dict.fromkeys(
        ("nodes", "moving", "missing", "edited"), ()
    )
    findings = judge_objects(found, AddonPods([], [], [], [], ["listed"]), ())
    assert [each.remedy for each in findings] == ["run `kfs cluster apply`", "run `kfs cluster apply --prune`"]
