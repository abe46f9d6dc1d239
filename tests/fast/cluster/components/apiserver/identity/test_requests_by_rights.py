"""Tests permissions with the whole apiserver: the default policy, impersonation, and access reviews."""

import asyncio
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from typing import Any

import pytest

Running = Callable[[], AbstractAsyncContextManager[Any]]
REVIEWS = "authentication.k8s.io"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
PODS = "/api/v1/namespaces/default/pods"


def bind(role: str, user: str = "ann") -> dict[str, Any]:
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": {"name": f"{role}-{user}", "namespace": "default"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "User", "apiGroup": "rbac.authorization.k8s.io", "name": user}],
    }


def test_users_anonymous_clients_and_wrong_tokens(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:
            assert (await c.send("GET", PODS, token="root"))[0] == 200
            status, body = await c.send("GET", PODS, token="wrong")
            assert (status, body["reason"], body["message"]) == (401, "Unauthorized", "Unauthorized")
            status, body = await c.send("GET", PODS)
            assert status == 403
            assert (
                body["message"]
                == 'pods is forbidden: User "system:anonymous" cannot list resource "pods" in API group "" in the'
                ' namespace "default"'
            )
            assert (await c.send("GET", "/version"))[0] == 200
            status, body = await c.send("GET", "/metrics")
            assert (status, body["message"]) == (403, 'forbidden: User "system:anonymous" cannot get path "/metrics"')

    asyncio.run(main())


def test_anonymous_requests_can_be_disabled(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:
            c.security.authenticator.anonymous = False
            assert (await c.send("GET", "/version"))[0] == 401

    asyncio.run(main())


def test_a_role_binding_applies_only_to_its_namespace(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:
            assert (await c.send("GET", PODS, token="ann"))[0] == 403
            assert (
                await c.send(
                    "POST", f"{RBAC}/namespaces/default/rolebindings", bind("system:aggregate-to-view"), token="root"
                )
            )[0] == 201
            assert (await c.send("GET", PODS, token="ann"))[0] == 200
            assert (await c.send("GET", "/api/v1/pods", token="ann"))[0] == 403
            assert (await c.send("GET", "/api/v1/namespaces/default/secrets", token="ann"))[0] == 403

    asyncio.run(main())


def test_impersonation_needs_permissions_for_user_and_groups(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:

            async def as_user(token: str, **headers: str) -> tuple[int, Any]:
                named = {f"impersonate-{key.replace('_', '-')}": value for key, value in headers.items()}
                return await c.send(
                    "POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {}, token=token, headers=named
                )

            status, body = await as_user("root", user="eve", group="a, b", uid="9", extra_reason="drill")
            assert status == 201
            assert body["status"]["userInfo"] == {
                "username": "eve",
                "uid": "9",
                "groups": ["a, b", "system:authenticated"],
                "extra": {"reason": ["drill"]},
            }
            status, body = await as_user("root", user="system:serviceaccount:x:bot")
            assert body["status"]["userInfo"]["groups"] == [
                "system:serviceaccounts",
                "system:serviceaccounts:x",
                "system:authenticated",
            ]
            status, body = await as_user("ann", user="root")
            assert (status, body["message"]) == (
                403,
                (
                    'selfsubjectreviews.authentication.k8s.io is forbidden: User "ann" cannot'
                    ' impersonate-on:user-info:create resource "selfsubjectreviews" in API group "authentication.k8s.io" at'
                    " the cluster scope"
                ),
            )
            assert (await as_user("root", group="system:masters"))[0] == 400
            # The permission to impersonate a user does not include groups.
            rule = {"verbs": ["impersonate"], "apiGroups": [""], "resources": ["users"]}
            await c.create("rbac.authorization.k8s.io/v1", "ClusterRole", "imp", rules=[rule])
            subject = {"kind": "User", "apiGroup": "rbac.authorization.k8s.io", "name": "ann"}
            ref = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "imp"}
            await c.create("rbac.authorization.k8s.io/v1", "ClusterRoleBinding", "imp", roleRef=ref, subjects=[subject])
            assert (await as_user("ann", user="eve"))[0] == 201
            assert (await as_user("ann", user="eve", group="system:masters"))[0] == 403
            # Constrained impersonation: ann may only create reviews as bob.
            rules = [
                {**rule, "verbs": ["impersonate:user-info"], "apiGroups": [REVIEWS], "resourceNames": ["bob"]},
                {"verbs": ["impersonate-on:user-info:create"], "apiGroups": [REVIEWS], "resources": ["*"]},
            ]
            await c.send("DELETE", f"{RBAC}/clusterroles/imp", token="root")
            await c.create("rbac.authorization.k8s.io/v1", "ClusterRole", "imp", rules=rules)
            assert (await as_user("ann", user="bob"))[0] == 201
            assert (await as_user("ann", user="eve"))[0] == 403
            answer = await c.send("GET", "/api/v1/pods", token="ann", headers={"impersonate-user": "bob"})
            assert answer[0] == 403 and "impersonate-on:user-info:list" in answer[1]["message"]

    asyncio.run(main())


def test_a_put_that_creates_a_binding_needs_the_rights_of_a_post(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:
            bindings = f"{RBAC}/namespaces/default/rolebindings"
            await c.send("POST", bindings, bind("system:aggregate-to-admin"), token="root")
            status, body = await c.send("PUT", f"{bindings}/cluster-admin-ann", bind("cluster-admin"), token="ann")
            assert status == 403 and "is attempting to grant RBAC permissions not currently held" in body["message"]

            rule = {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["update"]}
            await c.create("rbac.authorization.k8s.io/v1", "ClusterRole", "updater", rules=[rule])
            await c.send("POST", bindings, bind("updater"), token="root")
            lease = {"metadata": {"name": "a"}, "spec": {"holderIdentity": "ann"}}
            path = "/apis/coordination.k8s.io/v1/namespaces/default/leases/a"
            status, body = await c.send("PUT", path, lease, token="ann")
            assert status == 403 and 'cannot create resource "leases"' in body["message"]

    asyncio.run(main())


def test_users_cannot_grant_permissions_that_they_do_not_have(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:
            for role in ("system:aggregate-to-view", "system:aggregate-to-admin"):
                await c.send("POST", f"{RBAC}/namespaces/default/rolebindings", bind(role), token="root")
            path = f"{RBAC}/namespaces/default/rolebindings"
            assert (await c.send("POST", path, bind("system:aggregate-to-view", "eve"), token="ann"))[0] == 201
            status, body = await c.send("POST", path, bind("cluster-admin"), token="ann")
            assert status == 403 and "is attempting to grant RBAC permissions not currently held" in body["message"]

    asyncio.run(main())


@pytest.mark.parametrize(
    ("attributes", "allowed"),
    [
        ({"resourceAttributes": {"verb": "list", "resource": "pods", "namespace": "default"}}, True),
        ({"resourceAttributes": {"verb": "list", "resource": "pods", "namespace": "kube-system"}}, False),
        (
            {
                "resourceAttributes": {
                    "verb": "create",
                    "group": "apps",
                    "resource": "deployments",
                    "namespace": "default",
                }
            },
            False,
        ),
        ({"nonResourceAttributes": {"verb": "get", "path": "/api"}}, True),
    ],
)
def test_access_reviews_return_decisions(cluster: Running, attributes: dict[str, Any], allowed: bool) -> None:
    async def main() -> None:
        async with cluster() as c:
            await c.send(
                "POST", f"{RBAC}/namespaces/default/rolebindings", bind("system:aggregate-to-view"), token="root"
            )
            path = "/apis/authorization.k8s.io/v1"
            status, own = await c.send("POST", f"{path}/selfsubjectaccessreviews", {"spec": attributes}, token="ann")
            spec = {**attributes, "user": "ann", "groups": ["system:authenticated"]}
            _, other = await c.send("POST", f"{path}/subjectaccessreviews", {"spec": spec}, token="root")
            assert status == 201 and own["status"]["allowed"] is other["status"]["allowed"] is allowed
            assert (await c.send("POST", f"{path}/subjectaccessreviews", {"spec": spec}, token="ann"))[0] == 403

    asyncio.run(main())


def test_empty_access_reviews_are_rejected(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:
            path = "/apis/authorization.k8s.io/v1"
            status, body = await c.send("POST", f"{path}/selfsubjectaccessreviews", {"spec": {}}, token="root")
            assert (
                status == 422
                and "exactly one of nonResourceAttributes or resourceAttributes must be specified" in body["message"]
            )
            spec = {"resourceAttributes": {"verb": "get", "resource": "pods", "namespace": "other"}, "user": "ann"}
            status, body = await c.send(
                "POST", f"{path}/namespaces/default/localsubjectaccessreviews", {"spec": spec}, token="root"
            )
            assert status == 422 and "must match metadata.namespace" in body["message"]

    asyncio.run(main())


def test_rules_reviews_list_permissions(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:
            await c.send(
                "POST", f"{RBAC}/namespaces/default/rolebindings", bind("system:aggregate-to-view"), token="root"
            )
            path = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews"
            _, body = await c.send("POST", path, {"spec": {"namespace": "default"}}, token="ann")
            rules = body["status"]["resourceRules"]
            assert any("pods" in rule["resources"] and rule["verbs"] == ["get", "list", "watch"] for rule in rules)
            assert any("/healthz" in rule["nonResourceURLs"] for rule in body["status"]["nonResourceRules"])
            assert body["status"]["incomplete"] is False
            _, body = await c.send("POST", path, {"spec": {"namespace": "default"}}, token="root")
            assert body["status"]["resourceRules"][0] == {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}

    asyncio.run(main())


def test_apply_needs_the_right_to_create_a_missing_object(cluster: Running) -> None:
    async def main() -> None:
        async with cluster() as c:
            rules = [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["patch"]}]
            role = {"metadata": {"name": "patcher"}, "rules": rules}
            assert (await c.send("POST", f"{RBAC}/clusterroles", role, token="root"))[0] == 201
            path = f"{RBAC}/namespaces/default/rolebindings"
            assert (await c.send("POST", path, bind("patcher"), token="root"))[0] == 201
            body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"k": "v"}}
            path, headers = "/api/v1/namespaces/default/configmaps", {"content-type": "application/apply-patch+yaml"}
            refused = await c.send("PATCH", f"{path}/a?fieldManager=m", body, token="ann", headers=headers)
            assert refused[0] == 403 and 'User "ann" cannot create resource "configmaps"' in refused[1]["message"]
            assert (await c.send("POST", path, body, token="root"))[0] == 201
            assert (await c.send("PATCH", f"{path}/a?fieldManager=m", body, token="ann", headers=headers))[0] == 200

    asyncio.run(main())


@pytest.mark.parametrize(
    "body",
    [
        {"metadata": {"deletionTimestamp": "soon"}, "spec": {"user": "ann", "resourceAttributes": {"verb": "get"}}},
        {"metadata": 1},
        {"spec": {"user": "ann", "extra": {"a": 1}, "resourceAttributes": {"verb": "get"}}},
        {"spec": {"user": "ann", "resourceAttributes": {"fieldSelector": {"requirements": [1]}}}},
    ],
)
def test_reviews_with_wrong_types_are_rejected(cluster: Running, body: dict[str, Any]) -> None:
    async def main() -> None:
        async with cluster() as c:
            path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
            status, answer = await c.send("POST", path, body, token="root")
            assert (status, answer["reason"]) == (400, "BadRequest")

    asyncio.run(main())
