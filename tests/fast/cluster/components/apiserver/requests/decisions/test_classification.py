"""Which flow schema a request belongs to, by the schemas of a new cluster."""

import pytest

from k8sfromscratch.components.apiserver.requests.decisions.classification import Subject, flow_schemas
from k8sfromscratch.components.apiserver.requests.decisions.defaults import MANDATORY_SCHEMAS, SUGGESTED_SCHEMAS
from k8sfromscratch.core.identity.access import UserInfo

SCHEMAS = flow_schemas(
    {"metadata": {"name": name, "uid": f"uid-of-{name}"}, "spec": spec}
    for name, spec in {**MANDATORY_SCHEMAS, **SUGGESTED_SCHEMAS}.items()
)
KNOWN = "system:authenticated"
ANN = UserInfo("ann", (KNOWN,))
ADMIN = UserInfo("root", ("system:masters", KNOWN))
NODE = UserInfo("system:node:n1", ("system:nodes", KNOWN))
MANAGER = UserInfo("system:kube-controller-manager", (KNOWN,))
DNS = UserInfo("system:serviceaccount:kube-system:dns", ("system:serviceaccounts", KNOWN))
BOT = UserInfo("system:serviceaccount:team:bot", ("system:serviceaccounts", KNOWN))


def resource(verb: str, resource: str, namespace: str = "", group: str = "") -> Subject:
    return Subject(verb, group, resource, namespace, "/apis/…")


def path(path: str) -> Subject:
    return Subject("get", "", "", "", path)


@pytest.mark.parametrize(
    ("user", "subject", "schema", "flow"),
    [
        (ADMIN, resource("list", "pods"), "exempt", ""),
        (ANN, path("/readyz"), "probes", ""),
        (ANN, path("/readyz/etcd"), "probes", ""),
        (ANN, path("/readyzz"), "global-default", "ann"),
        (ANN, resource("get", "pods", "a"), "global-default", "ann"),
        (UserInfo("eve"), resource("get", "pods", "a"), "", ""),
        (NODE, resource("patch", "nodes/status"), "system-node-high", "system:node:n1"),
        (NODE, resource("get", "nodes/proxy"), "system-nodes", "system:node:n1"),
        (
            NODE,
            resource("update", "leases", "kube-node-lease", "coordination.k8s.io"),
            "system-node-high",
            "system:node:n1",
        ),
        (MANAGER, resource("list", "pods"), "kube-controller-manager", ""),
        (MANAGER, resource("create", "pods", "team"), "kube-controller-manager", "team"),
        (MANAGER, resource("update", "leases", "a", "coordination.k8s.io"), "system-leader-election", MANAGER.name),
        (DNS, resource("list", "services"), "kube-system-service-accounts", ""),
        (BOT, resource("list", "services"), "service-accounts", BOT.name),
    ],
)
def test_requests_of_a_new_cluster(user: UserInfo, subject: Subject, schema: str, flow: str) -> None:
    found = next((each for each in SCHEMAS if each.matches(user, subject)), None)
    assert ("" if found is None else found.name) == schema
    assert found is None or found.flow(user, subject) == flow


def test_precedence_then_name_decide() -> None:
    specs = [("b", 5), ("a", 5), ("c", 1), ("d", None)]
    found = flow_schemas({"metadata": {"name": name}, "spec": {"matchingPrecedence": number}} for name, number in specs)
    assert [each.name for each in found] == ["c", "a", "b", "d"]
