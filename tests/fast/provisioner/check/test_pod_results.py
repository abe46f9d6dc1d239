"""The results of the test with pods become one finding for each cause, about the right machine."""

from collections.abc import Callable
from typing import Any

import pytest

from k8sfromscratch.api.pods.problems import NO_SCHEDULER
from k8sfromscratch.machine_tool.pod_test import NEIGHBORS, select_peers
from k8sfromscratch.provisioning.check.decisions.clues import add_clues
from k8sfromscratch.provisioning.check.decisions.pod_network import Network
from k8sfromscratch.provisioning.check.decisions.pod_tests import Setting, judge_pod_test, list_unjudged_topics
from k8sfromscratch.provisioning.check.decisions.resources import judge_requirements
from k8sfromscratch.provisioning.model.decisions.findings import Finding
from k8sfromscratch.provisioning.model.decisions.observations import (
    ApplicationObjects,
    Clues,
    Examination,
    Observed,
    PodTestResult,
    Review,
)

BOTH = ["small", "full"]
DNS = "10.96.0.10"
SETTING = Setting(Network("UDP 8472"), dns_address=DNS)
WEBHOOK = 'Internal error occurred: failed calling webhook "a.example.com": x509: unknown authority'
DENIAL = "ValidatingAdmissionPolicy 'strict' with binding 'strict' denied request: no"


def build_pods(lost: str = "", arriving: tuple[str, ...] = (), **changes: dict[str, Any]) -> dict[str, Any]:
    """`lost` has the pairs of nodes between which only the sizes in `arriving` arrive, such as `ab cb`."""
    return {
        name: {
            "received": {other: arriving if other + name in lost else BOTH for other in "abc" if other != name},
            "mtu": 1450,
            "service": "",
            "name server": DNS,
        }
        | changes.get(name, {})
        for name in "abc"
    }


def list_causes(pods: dict[str, Any], setting: Setting = SETTING, **fields: Any) -> list[str]:
    return [finding.cause for finding in judge_pod_test(PodTestResult(pods, **fields), setting)]


@pytest.mark.parametrize(
    ("pods", "cause"),
    [
        (build_pods("ab ba ac ca", a={"service": "timed out"}), "a does not forward the packets of pods"),
        (build_pods(a={"service": "timed out", "dns": "timed out"}), "pods on a reach no Service (timed out)"),
        (build_pods("ab"), "b: UDP 8472 from a to b is blocked"),
        (build_pods("ab cb", a={"dns at b": "timed out"}), "b: UDP 8472 from a, c to b is blocked"),
        (build_pods("ba bc"), "b: UDP 8472 from b to a, c is blocked"),
        (build_pods("ab ba bc cb"), "b: UDP 8472 between b and a, c is blocked"),
        (build_pods("ab ba bc cb ac ca"), "UDP 8472 between all machines is blocked"),
        (build_pods("ab", ("small",)), "b: packets of full size (1450 bytes) from a to b are lost"),
        (build_pods("ab cb", ("small",), b={"service": "refused"}), "b: packets of full size"),
        (build_pods("ab cb", a={"dns at b": "timed out", "dns tcp": "timed out"}), "b: UDP 8472 from a, c to b"),
        (build_pods(a={"to c": "timed out"}), "c: TCP of the pods from a to c is blocked"),
        (build_pods(b={"token": "HTTP/1.1 401 Unauthorized"}), "pods on b cannot use the API with the token"),
        (build_pods(b={"egress": "timed out"}), "pods on b do not reach the machine's name server"),
        (build_pods(b={"from master": "timed out"}), "pods on b accept no connection from a master"),
        (build_pods(b={"dns": "failed", "name server": "10.0.0.9"}), "pods on b ask 10.0.0.9 instead of"),
        (build_pods(a={"dns at c": "timed out"}), "pods on a get no answer from the DNS server on c"),
        (build_pods(a={"dns tcp": "timed out"}), "pods on a cannot use the cluster's DNS over TCP"),
        (
            build_pods(a={"outside at c": "SERVFAIL"}),
            "pods on a cannot resolve outside names, because the DNS server on c",
        ),
        (build_pods(a={"endpoint": "no endpoint"}), "kube-controller-manager runs, but does not do its work"),
    ],
)
def test_a_failed_probe_has_one_cause(pods: dict[str, Any], cause: str) -> None:
    (found,) = list_causes(pods)
    assert found.startswith(cause)


def test_the_machine_with_a_firewall_is_named_first() -> None:
    (cause,) = list_causes(build_pods("ab"), Setting(Network("UDP 8472"), suspects=["a"]))
    assert cause == "a: UDP 8472 from a to b is blocked"


def test_a_node_without_a_network_does_not_hide_a_failure_of_dns() -> None:
    pods = build_pods("ac bc", **{name: {"dns": "not known"} for name in "abc"})
    assert [cause[:20] for cause in list_causes(pods)] == ["c: UDP 8472 from a, ", "pods on a, b cannot "]


@pytest.mark.parametrize(("api", "failures"), [("", []), ("timed out", ["Services"])])
def test_another_plugin_needs_no_hairpin_mode(api: str, failures: list[str]) -> None:
    result = PodTestResult(build_pods(a={"service": "timed out", "api": api}))
    findings = judge_pod_test(result, Setting(Network(has_flannel=False)))
    assert [finding.topic for finding in findings if not finding.is_warning] == failures
    assert ("hairpin" in findings[0].remedy) == (not api)


@pytest.mark.parametrize(
    ("refused", "are_warnings"),
    [
        ({"a pod": WEBHOOK, "a claim": WEBHOOK}, [False]),
        ({"a pod": DENIAL, "the pod of a Deployment": DENIAL}, [False]),
        ({"a pod in the namespace default": DENIAL}, [True]),
        ({"a pod in the namespace default": "minimum memory usage per Container is 64Mi, but request is 32Mi"}, [True]),
        ({"a pod in the namespace default": "forbidden: exceeded quota: small, requested: pods=1"}, [False]),
        ({"a Service": "failed to allocate a serviceIP: range is full", "a Secret": WEBHOOK}, [False, False]),
    ],
)
def test_each_webhook_policy_and_quota_has_one_finding(refused: dict[str, str], are_warnings: list[bool]) -> None:
    findings = judge_pod_test(PodTestResult(refused=refused), SETTING)
    assert [finding.is_warning for finding in findings] == are_warnings


def test_a_webhook_without_endpoints_is_not_reported_twice() -> None:
    applications = ApplicationObjects(dead_webhooks=[{"name": "a.example.com", "is_required": True}])
    assert list_causes({}, Setting(applications=applications), refused={"a pod": WEBHOOK}) == []


def test_an_idle_scheduler_is_named_with_its_leader_and_skips_no_network_test() -> None:
    lease = {"metadata": {"name": "kube-scheduler"}, "spec": {"holderIdentity": "ghost"}}
    result = PodTestResult(build_pods(), ordinary=NO_SCHEDULER, volume=NO_SCHEDULER)
    (finding,) = judge_pod_test(result, Setting(leases=[lease]))
    assert finding.cause.startswith("kube-scheduler") and "ghost" in finding.cause
    assert list_unjudged_topics(result, [finding]) == ["volumes"]


def test_a_node_on_which_no_pod_starts_has_one_finding() -> None:
    pods = {"a": {"start": "FailedCreatePodSandBox: no IP addresses available"}}
    (cause,) = list_causes(pods, ordinary="the same", ordinary_node="a", volume="the same", volume_node="a")
    assert "no IP addresses" in cause


def test_a_network_policy_and_a_loop_explain_a_failure_of_dns() -> None:
    settings = {"metadata": {"uid": "1", "managedFields": [{"time": "2026-01-02T00:00:00Z"}]}}
    warnings = [
        {"involvedObject": {"uid": "1"}, "reason": reason, "lastTimestamp": f"2026-01-0{day}T00:00:00Z"}
        for day, reason in ((1, "ReloadFailed"), (3, "ForwardingLoop"))
    ]
    policies = [{"metadata": {"name": "deny-all"}}]
    applications = ApplicationObjects(dns_settings=[settings], warnings=warnings, system_policies=policies)
    pods = build_pods(a={"dns": "timed out"})
    (cause,) = list_causes(pods, Setting(dns_address=DNS, applications=applications))
    assert "ForwardingLoop" in cause and "deny-all" in cause and "ReloadFailed" not in cause


def test_the_file_of_another_plugin_is_a_cause_only_if_pods_fail() -> None:
    found = Examination([0])
    worker = Observed("a", "", False, found, review=Review(other_plugins=["pods would use 10-calico: remove it"]))
    (warning,) = judge_requirements(worker, found)
    assert warning.is_warning and add_clues([warning], [worker], {}) == [warning]
    failures = judge_pod_test(
        PodTestResult({"a": {"start": "failed to setup network: failed to find plugin"}}), SETTING
    )
    (finding,) = add_clues([warning, *failures], [worker], {})
    assert "10-calico" in finding.cause and finding.remedy == "on a, remove it"


def test_only_its_own_clues_explain_the_failure_of_a_machine() -> None:
    machines = [Observed(name, "", False, Examination([0])) for name in "ab"]
    clues = {name: Clues({"kube-proxy.service": f"error-{name}"}, [f"rule-{name}"]) for name in "ab"}
    failure = Finding("Services", "a", "no Service", "restart", service="kube-proxy.service")
    (finding,) = add_clues([failure], machines, clues)
    assert "rule-a" in finding.cause and "error-a" in finding.cause and "-b" not in finding.cause
    assert "firewall of a" in finding.remedy


FLEET = [f"n{number:02}" for number in range(30)]


@pytest.mark.parametrize("count", [1, 2, 7, 8, 30])
def test_a_node_calls_only_its_neighbors_and_they_call_it(count: int) -> None:
    peers = {name: select_peers(name, FLEET[:count]) for name in FLEET[:count]}
    assert {len(others) for others in peers.values()} == {min(count - 1, 2 * NEIGHBORS)}
    assert all(name in peers[other] and name != other for name, others in peers.items() for other in others)


@pytest.mark.parametrize(
    ("is_lost", "causes"),
    [
        (lambda source, target: False, []),
        (lambda source, target: True, ["UDP 8472 between all machines is blocked"]),
        (lambda source, target: target == "n00", ["n00: UDP 8472 from n01, n02, n03, n27, n28, n29 to n00 is blocked"]),
    ],
)
def test_in_a_fleet_only_the_tested_pairs_count(is_lost: Callable[[str, str], bool], causes: list[str]) -> None:
    pods = {
        name: {"received": {other: [] if is_lost(other, name) else BOTH for other in select_peers(name, FLEET)}}
        for name in FLEET
    }
    assert list_causes(pods) == causes
