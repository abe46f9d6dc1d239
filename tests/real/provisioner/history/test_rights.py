"""The setting `users` and the record for plans, on a real apiserver."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.provisioning.history.published import Published, publish, read_published
from k8sfromscratch.provisioning.model.sections.users import User
from k8sfromscratch.provisioning.users import rights

RECORD = Published("shop", 3, "deployment 3", "", "key", {"setting name": "digest"})


@pytest.fixture
def api() -> Iterator[Api]:
    with Cluster(nodes=0) as cluster:
        yield Api(Path(cluster.kubeconfig))


def deploy(api: Api, *users: User, **revoked: str) -> set[str]:
    update = rights.compare(api, users, revoked)
    rights.write(api, update)
    assert rights.compare(api, users, revoked) == rights.Update(None, [], [])
    return update.list_users()


def may(api: Api, user: str, verb: str, resource: str, namespace: str = "", name: str = "") -> bool:
    attributes = {"verb": verb, "resource": resource, "namespace": namespace, "name": name}
    review = {"spec": {"user": user, "resourceAttributes": attributes}}
    return api.request("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)["status"]["allowed"]


def test_each_user_has_exactly_the_rights_in_the_file(api: Api) -> None:
    ann = User(name="ann@example.org", role="admin")
    job = User(name="job", role="plan")
    assert deploy(api, ann, job, User(name="bob", role="edit", namespaces=["shop"])) == {ann.name, "bob", "job"}
    publish(api, RECORD)
    assert read_published(api) == RECORD
    assert may(api, ann.name, "delete", "nodes")
    assert may(api, "bob", "create", "pods", "shop") and not may(api, "bob", "get", "pods", "default")
    assert may(api, "job", "get", "secrets", "kube-system", "last-deployment")
    for verb, resource in (("get", "secrets"), ("list", "secrets"), ("get", "configmaps"), ("create", "pods")):
        assert not may(api, "job", verb, resource, "kube-system")

    assert deploy(api, ann, User(name="bob", role="view"), job="all") == {"bob", "job"}
    assert may(api, "bob", "get", "pods", "default") and not may(api, "bob", "create", "pods", "shop")
    assert read_published(api) is None and api.get(rights.REVOKED)["data"] == {"job": "all"}
