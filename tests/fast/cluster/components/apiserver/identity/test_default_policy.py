"""Tests the default roles: their creation, repair, and whether the components of the system have enough permissions."""

import asyncio
import copy
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from typing import Any

import pytest

from k8sfromscratch.api.registry import CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.apiserver.bootstrap.policy import (
    AUTOUPDATE,
    cluster_binding,
    cluster_role,
    group,
    rule,
    user,
)
from k8sfromscratch.components.apiserver.bootstrap.policy_cluster import PEOPLE
from k8sfromscratch.components.apiserver.bootstrap.rbac import POLICY, ensure, reconcile
from k8sfromscratch.components.apiserver.decisions.authz.chain import AuthorizerChain
from k8sfromscratch.components.controller_manager.decisions.identity.clusterrole_aggregation import plan
from k8sfromscratch.core.identity.access import Attributes, UserInfo
from k8sfromscratch.core.plan import Patch
from tests.support.fakes.views import MemoryView

Running = Callable[[], AbstractAsyncContextManager[Any]]
_, ROLE = cluster_role("r", rule("get list", "", "pods"), rule("get", "apps", "deployments"))
_, BINDING = cluster_binding("r", group("a"), user("b"))


def change(obj: dict[str, Any], **parts: Any) -> dict[str, Any]:
    return {**copy.deepcopy(obj), **parts}


def test_roles_keep_additional_rules_and_get_missing_ones() -> None:
    assert reconcile(None, ROLE) == ROLE
    assert reconcile(copy.deepcopy(ROLE), ROLE) is None
    assert reconcile(change(ROLE, rules=[{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}]), ROLE) is None
    own = {"verbs": ["delete"], "apiGroups": [""], "resources": ["pods"]}
    repaired = reconcile(change(ROLE, rules=[own, ROLE["rules"][0]]), ROLE)
    assert repaired is not None and repaired["rules"] == [own, *ROLE["rules"]]
    frozen = change(ROLE, rules=[], metadata={"name": "r", "annotations": {AUTOUPDATE: "false"}})
    assert reconcile(frozen, ROLE) is None


def test_labels_and_annotations_of_users_remain() -> None:
    marked = change(ROLE, metadata={"name": "r", "labels": {"own": "x"}, "annotations": {}})
    repaired = reconcile(marked, ROLE)
    assert repaired is not None
    assert repaired["metadata"]["labels"] == {"own": "x", "kubernetes.io/bootstrapping": "rbac-defaults"}
    assert repaired["metadata"]["annotations"] == {AUTOUPDATE: "true"}


def test_bindings_keep_additional_subjects_and_get_missing_ones() -> None:
    assert reconcile(copy.deepcopy(BINDING), BINDING) is None
    repaired = reconcile(change(BINDING, subjects=[user("c"), user("b")]), BINDING)
    assert repaired is not None and repaired["subjects"] == [user("c"), user("b"), group("a")]
    repaired = reconcile(change(BINDING, roleRef={**BINDING["roleRef"], "name": "other"}), BINDING)
    assert repaired is not None and repaired["roleRef"]["name"] == "r"


def test_changed_and_deleted_roles_are_repaired_at_the_next_start(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:
            assert await ensure(c.root, POLICY) == 0
            await c.root.delete(CLUSTER_ROLES, "system:node-proxier")
            broken = await c.root.get(CLUSTER_ROLE_BINDINGS, "system:kube-scheduler")
            await c.root.delete(CLUSTER_ROLE_BINDINGS, "system:kube-scheduler")
            other = {**broken["roleRef"], "name": "view"}
            await c.create(
                "rbac.authorization.k8s.io/v1",
                "ClusterRoleBinding",
                "system:kube-scheduler",
                roleRef=other,
                subjects=broken["subjects"],
            )
            await c.server.feed.caught_up()
            assert await ensure(c.root, POLICY) == 2
            assert (await c.root.get(CLUSTER_ROLE_BINDINGS, "system:kube-scheduler"))["roleRef"][
                "name"
            ] == "system:kube-scheduler"

    asyncio.run(main())


def test_concurrent_repairs_are_all_counted(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:

            async def create_later(resource: Resource, obj: dict[str, Any]) -> None:
                await asyncio.sleep(0)
                await c.root.create(resource, obj)

            for name in ("system:node-proxier", "system:kube-scheduler"):
                await c.root.delete(CLUSTER_ROLES, name)
            await c.server.feed.caught_up()
            assert await ensure(c.root, POLICY, create_later) == 2

    asyncio.run(main())


def named(name: str, *groups: str) -> UserInfo:
    return UserInfo(name, (*groups, "system:authenticated"))


SCHEDULER, MANAGER, PROXY = (
    named("system:kube-scheduler"),
    named("system:kube-controller-manager"),
    named("system:kube-proxy"),
)
ANYBODY = named("somebody")


@pytest.mark.parametrize(
    ("who", "what", "allowed"),
    [
        (SCHEDULER, "list pods", True),
        (SCHEDULER, "create pods/binding", True),
        (SCHEDULER, "create pods", False),
        (SCHEDULER, "list namespaces", True),
        (SCHEDULER, "list storageclasses.storage.k8s.io", True),
        (SCHEDULER, "create leases.coordination.k8s.io", True),
        (SCHEDULER, "update leases.coordination.k8s.io kube-scheduler", True),
        (SCHEDULER, "delete leases.coordination.k8s.io kube-scheduler", False),
        (SCHEDULER, "get secrets", False),
        (MANAGER, "delete pods", False),
        (MANAGER, "create serviceaccounts/token", True),
        (MANAGER, "watch widgets.example.com", True),
        (PROXY, "watch endpointslices.discovery.k8s.io", True),
        (PROXY, "watch nodes", True),
        (PROXY, "watch secrets", False),
        (PROXY, "patch nodes", False),
        (named("system:flannel"), "patch nodes", False),
        (ANYBODY, "list pods", False),
        (ANYBODY, "create selfsubjectaccessreviews.authorization.k8s.io", True),
        (named("system:serviceaccount:kube-system:deployment-controller"), "update deployments.apps", True),
        (named("system:serviceaccount:kube-system:deployment-controller"), "get secrets", False),
        (named("system:node:n1", "system:nodes"), "list secrets", False),
    ],
)
def test_components_have_only_the_necessary_permissions(who: UserInfo, what: str, allowed: bool) -> None:
    verb, resource, *name = what.split()
    first, _, api_group = resource.partition(".")
    plural, _, subresource = first.partition("/")
    view = MemoryView(*(obj for _, obj in POLICY))
    namespace = "kube-system" if plural == "leases" else ""
    asked = Attributes(who, verb, namespace, api_group, "v1", plural, subresource, name[0] if name else "")
    assert AuthorizerChain().authorize(asked, view).allowed is allowed


def test_each_of_admin_edit_and_view_contains_the_next_one() -> None:
    """Uses the controller's plan: `edit` contains `view`, and `admin` contains `edit`.

    Only `admin` can write roles, and `view` cannot read secrets.
    """
    roles = {
        obj["metadata"]["name"]: {**copy.deepcopy(obj), "metadata": {**obj["metadata"], "uid": obj["metadata"]["name"]}}
        for r, obj in PEOPLE
        if r is CLUSTER_ROLES
    }
    for _ in range(3):
        for name in ("view", "edit", "admin"):
            for action in plan(roles[name], list(roles.values())).steps:
                assert isinstance(action, Patch)
                roles[name]["rules"] = action.patch["rules"]

    def may(role_name: str, verb: str, resource: str, api_group: str = "") -> bool:
        _, bound = cluster_binding(role_name, user("ann"))
        view = MemoryView(*roles.values(), bound)
        return (
            AuthorizerChain(["RBAC"])
            .authorize(Attributes(named("ann"), verb, "default", api_group, "v1", resource), view)
            .allowed
        )

    assert may("view", "list", "pods") and not may("view", "get", "secrets") and not may("view", "create", "pods")
    assert may("edit", "list", "pods") and may("edit", "create", "pods") and may("edit", "get", "secrets")
    assert not may("edit", "create", "roles", "rbac.authorization.k8s.io") and may(
        "admin", "create", "roles", "rbac.authorization.k8s.io"
    )
    assert may("admin", "create", "pods") and not may("admin", "update", "nodes")


def test_users_of_a_namespace_cannot_write_endpoints() -> None:
    """CVE-2021-25740: they could lead a Service, and the load balancer in front of it, to pods of other namespaces."""
    written = {"create", "update", "patch", "*"}
    rules = [
        rule
        for r, obj in PEOPLE
        if r is CLUSTER_ROLES and obj["metadata"]["name"] != "cluster-admin"
        for rule in obj.get("rules") or ()
    ]
    assert any("endpoints" in rule["resources"] for rule in rules)
    assert not [
        rule
        for rule in rules
        if {"endpoints", "endpointslices", "*"} & set(rule["resources"]) and written & set(rule["verbs"])
    ]
