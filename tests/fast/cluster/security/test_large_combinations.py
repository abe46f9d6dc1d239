"""Counts the instructions of decisions about large objects that refer to each other. `make soak` runs the components."""

from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial

import pytest

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.controller_manager.decisions.services import service_backends
from k8sfromscratch.components.dns.decisions.zone import ClusterObjects, Zone, ZoneSettings
from k8sfromscratch.components.flannel.decisions.policies.objects import read_pod, read_policy
from k8sfromscratch.components.flannel.decisions.policies.planner import LocatedPod, PolicyPlanner
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup
from k8sfromscratch.components.ingress.decisions.ingresses.routes import REJECTED, Routing, build_routing
from k8sfromscratch.components.kubelet.pods.decisions.status import build_pod_status
from k8sfromscratch.components.kubelet.simulated.decisions.pod import SimulatedPod
from k8sfromscratch.components.scheduler.decisions.domain_counts import selects
from k8sfromscratch.core.network.ingress.annotations import PREFIX
from k8sfromscratch.core.network.nft_table import IPV4
from k8sfromscratch.core.network.service_endpoints import SERVICE_NAME_LABEL
from k8sfromscratch.core.network.service_ports import build_service_ports
from k8sfromscratch.core.pods.requests import pod_requests
from k8sfromscratch.core.protocols.dns.message import Query
from k8sfromscratch.core.protocols.dns.records import SRV
from k8sfromscratch.core.scheduling import pod as scheduler_pod
from tests.support.checks.instructions import count_instructions
from tests.support.tenant.cases import NAME
from tests.support.tenant.combinations import COMBINATIONS, Objects, list_names

NOW = datetime(2030, 1, 1, tzinfo=UTC)
ADDRESS = "10.244.0.2"
IDENTITY = {"name": NAME, "namespace": "a", "uid": "u"}


def build(name: str, count: int) -> Objects:
    """Returns the objects of a combination. The template of a workload is the Pod."""
    objs = dict(COMBINATIONS[name](list_names(count, count)))
    for obj in list(objs.values()):
        objs.setdefault("Pod", obj["spec"].get("template"))
    return {kind: {**obj, "metadata": {**obj.get("metadata", {}), **IDENTITY}} for kind, obj in objs.items()}


def build_slice(objs: Objects) -> Object:
    return {
        "metadata": {**IDENTITY, "labels": {SERVICE_NAME_LABEL: NAME}},
        "addressType": "IPv4",
        "ports": service_backends.ports(objs["Service"], objs["Pod"]),
        "endpoints": [{"addresses": [ADDRESS]}],
    }


def serve_ports(objs: Objects) -> None:
    service = {**objs["Service"], "spec": {**objs["Service"]["spec"], "clusterIP": "10.96.0.5"}}
    assert all(port.has_ready for port in build_service_ports([service], [build_slice(objs)], "n").values())


def resolve_ports(objs: Objects) -> None:
    service = {**objs["Service"], "spec": {**objs["Service"]["spec"], "clusterIP": "10.96.0.5"}}
    cluster = ClusterObjects(lambda *_: service, lambda *_: (), lambda _: {"metadata": {}}, lambda _: (), lambda _: ())
    query = Query(0, (NAME, "a", "svc", "local"), b"", SRV, 1, True, 512, False)
    answer = Zone(ZoneSettings((("local",),)), cluster).answer(query)
    assert answer is not None and len(answer.additional) == 1


def route(objs: Objects) -> Routing:
    slices = [build_slice(objs)]
    return build_routing(
        [objs["Ingress"]], ObjectLookup(lambda *_: objs["Service"], lambda *_: slices, lambda *_: None)
    )


def enforce(objs: Objects) -> None:
    spec = {"policyTypes": ["Ingress"], **objs["NetworkPolicy"]["spec"]}
    policy, pod = read_policy({**objs["NetworkPolicy"], "spec": spec}), read_pod(objs["Pod"])
    assert pod is not None
    PolicyPlanner(IPV4, "cni0").plan([policy], {ADDRESS: LocatedPod(pod, {})}, [ADDRESS], ["10.244.0.0/24"])


def run_pod(objs: Objects) -> None:
    pod = objs["Pod"]
    simulated = SimulatedPod(pod, (ADDRESS,), ())
    for metadata in ({}, {"deletionTimestamp": "2030-01-01T00:00:00Z"}):
        pod = {**pod, "metadata": {**pod["metadata"], **metadata}}
        pod["status"] = build_pod_status(pod, simulated.step(pod, NOW).report, NOW)


DECISIONS: tuple[tuple[str, Callable[[Objects], object]], ...] = (
    ("target ports and ports", serve_ports),
    ("target ports and ports", resolve_ports),
    ("paths and ports", route),
    ("hosts and certificates", route),
    ("pods and ports of a rule", enforce),
    ("ranges and ports of a rule", enforce),
    ("overlapping ports", enforce),
    ("allowed ports and peers", enforce),
    ("sidecars and resources", lambda objs: pod_requests(objs["Pod"]["spec"])),
    ("containers and statuses", run_pod),
    ("init containers and statuses", run_pod),
)


@pytest.mark.parametrize(("name", "decide"), DECISIONS)
def test_each_further_item_costs_the_same(name: str, decide: Callable[[Objects], object]) -> None:
    decide(build(name, 1))  # imports and compiles
    step = {"overlapping ports": 80, "init containers and statuses": 35}.get(name, 15)  # these have limits
    small, middle, large = (count_instructions(partial(decide, build(name, step * times))) for times in (1, 2, 3))
    assert large - middle < 1.05 * (middle - small)


def test_an_affinity_term_does_not_read_all_labels_of_a_pod() -> None:
    class Label(str):
        def __hash__(self) -> int:
            hashed.append(self)
            return super().__hash__()

    hashed: list[str] = []
    pod = build("affinities and labels", 50)["Pod"]
    pod["metadata"]["labels"] = {Label(key): value for key, value in pod["metadata"]["labels"].items()}
    read = scheduler_pod.read_pod(pod)
    hashed.clear()
    for term in read.preferred_affinity:
        assert read.group in {read.group} and selects(term.selector, term.namespaces, None, read.group, {})
    assert len(hashed) <= 50


def test_an_ingress_cannot_repeat_a_long_annotation_for_many_paths() -> None:
    objs = build("paths and ports", 50)
    objs["Ingress"]["metadata"]["annotations"] = {f"{PREFIX}rewrite-target": "/" + "a" * 200_000}
    assert [problem.reason for problem in route(objs).problems[f"a/{NAME}"]] == [REJECTED]
