"""Finding the pods, the Deployment and the port of a service."""

from decimal import Decimal

import pytest

from k8sfromscratch.core.sla.service import (
    PortUnknown,
    Service,
    explain_missing_targets,
    find_service,
    list_targets,
    price_pod,
    read_action,
)
from k8sfromscratch.core.sla.terms import Prices, read_terms

SPEC = {
    "selector": {"matchLabels": {"app": "web"}},
    "agreement": {"success": "99.9"},
    "window": "1h",
    "probe": {"path": "/", "scheme": "HTTP", "intervalSeconds": 5, "timeoutSeconds": 5},
    "mode": "Enforce",
    "maxReplicas": 10,
    "coolDownSeconds": 300,
}


def deployment(name):
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {}}
    return {"kind": "Deployment", "metadata": {"name": name, "uid": name}, "spec": {"template": template}}


def pod(ports=(), ready_for_s=60, make=None):
    since = make.at(-ready_for_s)
    return {
        "metadata": {"name": "web-0", "labels": {"app": "web", "pod-template-hash": "abc"}},
        "spec": {"containers": [{"name": "c"}, {"name": "d", "ports": list(ports)}]},
        "status": {
            "phase": "Running",
            "podIP": "10.0.0.1",
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": since}],
        },
    }


@pytest.mark.parametrize(
    ("owners", "problem"),
    [
        ([], "The pods belong to no Deployment, so the controller only measures them."),
        (["a", "b"], "The pods belong to the Deployments a and b, so the controller only measures them."),
    ],
)
def test_without_one_deployment_there_are_only_results(owners, problem):
    service = find_service(read_terms({"spec": SPEC}), [], [deployment(name) for name in owners], [], [])
    assert service.problem == problem and service.deployment is None


@pytest.mark.parametrize(("wanted", "port"), [(None, 80), ("admin", 81), (9000, 9000)])
def test_the_port_is_the_first_one_or_the_named_one(make, wanted, port):
    ports = [{"name": "http", "containerPort": 80}, {"name": "admin", "containerPort": 81}]
    probe = SPEC["probe"] | ({"port": wanted} if wanted else {})
    (target,) = list_targets(read_terms({"spec": SPEC | {"probe": probe}}), [pod(ports, make=make)], make.now)
    assert (target.port, target.template) == (port, "abc")


def test_an_unknown_port_is_reported(make):
    with pytest.raises(PortUnknown, match=r"Pod web-0 has no port in its spec; set probe.port\."):
        list_targets(read_terms({"spec": SPEC}), [pod(make=make)], make.now)


def test_pods_get_no_probe_in_their_first_seconds(make):
    ports = [{"containerPort": 80}]
    assert list_targets(read_terms({"spec": SPEC}), [pod(ports, 4, make=make)], make.now) == []


@pytest.mark.parametrize("address", ["127.0.0.1", "169.254.169.254", "::1", "example.com", ""])
def test_probes_never_reach_the_controllers_own_machine(make, address):
    """Clients that may write the status of pods choose the address."""
    forged = pod([{"containerPort": 80}], make=make)
    forged["status"]["podIP"] = address
    assert list_targets(read_terms({"spec": SPEC}), [forged], make.now) == []


def test_the_reason_for_missing_results(make):
    ready = pod(make=make)
    unready = {**ready, "status": {"phase": "Running"}}
    assert [explain_missing_targets(Service(pods)) for pods in ([ready], [unready], [])] == [
        "The controller waits until a pod has been ready for 5s.",
        "No pod is ready.",
        "The service has no pods.",
    ]


def test_the_price_follows_the_requests():
    resources = {"requests": {"cpu": "500m", "memory": "2G"}}
    priced = {"spec": {"containers": [{"name": "c", "resources": resources}]}}
    assert price_pod(priced, Prices(Decimal("0.04"), Decimal("0.005"))) == Decimal("0.03")


@pytest.mark.parametrize("text", ["", "{", "[]", "3", '{"type": "ScaledOut"}', '{"type": 1, "time": 2, "message": 3}'])
def test_a_damaged_annotation_counts_as_no_action(text):
    damaged = deployment("web")
    damaged["metadata"]["annotations"] = {"k8sfromscratch.io/service-sla": text}
    assert read_action(damaged) is None
