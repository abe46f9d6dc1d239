"""Tests the CEL variable `authorizer`: policies check the permissions of the request's user with the real authorizers."""

import pytest

from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

ANN = UserInfo("ann", ("system:authenticated",))
REGISTRATION = "/apis/admissionregistration.k8s.io/v1"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
WRITTEN = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["configmaps"]}


async def permit(api: Api) -> None:
    """Gives ann and the service account `builder` permissions in the namespace `default`, and ann one for a path."""
    builder = {"kind": "ServiceAccount", "name": "builder", "namespace": "default"}
    ann = {"kind": "User", "name": "ann", "apiGroup": "rbac.authorization.k8s.io"}
    for name, subject, rules in (
        (
            "ann",
            ann,
            [
                {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["create", "get", "update"]},
                {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["approve"], "resourceNames": ["a"]},
                {"apiGroups": ["apps"], "resources": ["deployments/scale"], "verbs": ["update"]},
            ],
        ),
        ("builder", builder, [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}]),
    ):
        role = {"metadata": {"name": name}, "rules": rules}
        await api.json("POST", f"{RBAC}/namespaces/default/roles", role, status=201)
        binding = {
            "metadata": {"name": name},
            "roleRef": {"kind": "Role", "name": name, "apiGroup": "rbac.authorization.k8s.io"},
            "subjects": [subject],
        }
        await api.json("POST", f"{RBAC}/namespaces/default/rolebindings", binding, status=201)


async def configure(api: Api, kind: str, **spec) -> None:
    policy = {"metadata": {"name": "p"}, "spec": {"matchConstraints": {"resourceRules": [WRITTEN]}, **spec}}
    actions = {"validationActions": ["Deny"]} if kind == "validating" else {}
    binding = {"metadata": {"name": "b"}, "spec": {"policyName": "p", **actions}}
    await api.json("POST", f"{REGISTRATION}/{kind}admissionpolicies", policy, status=201)
    await api.json("POST", f"{REGISTRATION}/{kind}admissionpolicybindings", binding, status=201)
    await api.server.feed.caught_up()


@pytest.mark.parametrize(
    ("expression", "holds"),
    [
        ("authorizer.requestResource.check('approve').allowed()", True),
        ("authorizer.requestResource.name('b').check('approve').allowed()", False),
        ("authorizer.requestResource.namespace('other').check('create').allowed()", False),
        ("authorizer.requestResource.check('delete').allowed()", False),
        ("authorizer.group('apps').resource('deployments').namespace('default').check('update').allowed()", False),
        (
            "authorizer.group('apps').resource('deployments').subresource('scale').namespace('default').name('x')"
            ".check('update').allowed()",
            True,
        ),
        (
            "authorizer.serviceAccount('default', 'builder').group('').resource('pods').namespace('default')"
            ".fieldSelector('spec.nodeName=n').labelSelector('a=b').check('list').allowed()",
            True,
        ),
        ("authorizer.group('').resource('pods').namespace('default').check('list').allowed()", False),
        pytest.param("authorizer.path('/version').check('get').allowed()", True, marks=pytest.mark.default_objects),
        ("authorizer.path('/metrics').check('get').allowed()", False),
        ("authorizer.path('/metrics').check('get').reason() == ''", True),
        ("authorizer.requestResource.check('approve').reason().contains('RoleBinding \"ann/default\"')", True),
        ("authorizer.path('/version').check('get').errored()", False),
        ("authorizer.path('/version').check('get').error() == ''", True),
        ("authorizer.path(' ').check('get').errored() || true", True),
        ("authorizer.serviceAccount('Default', 'x').path('/version').check('get').errored() || true", True),
        ("authorizer.path(' ').check('get').allowed()", False),
    ],
)
def test_a_policy_checks_the_permissions_of_the_user(with_api: RunWithApi, expression: str, holds: bool) -> None:
    async def main(api: Api) -> None:
        await permit(api)
        await configure(api, "validating", validations=[{"expression": expression}])
        created = await api.request("POST", CONFIG_MAPS, api.config_map("a"), user=ANN)
        assert created.status == (201 if holds else 422), created.body

    with_api(main)


def test_an_expression_can_contain_two_checks_and_reads_only_the_variables_that_it_needs(with_api: RunWithApi) -> None:
    check = "authorizer.requestResource.check('create').allowed()"

    async def main(api: Api) -> None:
        await permit(api)
        await configure(
            api,
            "validating",
            variables=[{"name": f"v{index}", "expression": f"{check} && {check}"} for index in range(20)],
            validations=[
                {"expression": "object.metadata.name == 'a' || variables.v0 && variables.v1 && variables.v0"},
                {"expression": f"object.metadata.name != 'c' || {check} && {check} && {check}"},
            ],
        )
        for name in ("a", "b"):
            await api.json("POST", CONFIG_MAPS, api.config_map(name), user=ANN, status=201)
        rejected = await api.json("POST", CONFIG_MAPS, api.config_map("c"), user=ANN, status=422)
        assert "cost limit exceeded" in rejected["message"]

    with_api(main)


def test_variables_keep_the_types_that_json_does_not_have(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        variables = [
            {"name": "check", "expression": "authorizer.requestResource"},
            {"name": "size", "expression": "quantity('1Gi')"},
            {"name": "start", "expression": "timestamp('2020-01-01T00:00:00Z')"},
        ]
        expression = (
            "variables.check.check('create').allowed() && variables.size.isGreaterThan(quantity('1Mi')) &&"
            " variables.start < timestamp('2021-01-01T00:00:00Z') && has(variables.size)"
        )
        await configure(api, "validating", variables=variables, validations=[{"expression": expression}])
        await api.json("POST", CONFIG_MAPS, api.config_map("a"), status=201)

    with_api(main)


def test_a_mutating_policy_checks_the_permissions_of_the_user(with_api: RunWithApi) -> None:
    value = "authorizer.requestResource.check('delete').allowed() ? 'yes' : 'no'"
    patch = f'[JSONPatch{{op: "add", path: "/data/deletes", value: {value}}}]'

    async def main(api: Api) -> None:
        await permit(api)
        await configure(
            api,
            "mutating",
            reinvocationPolicy="Never",
            mutations=[{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
        )
        for name, user, expected in (("a", {"user": ANN}, "no"), ("b", {}, "yes")):
            created = await api.json("POST", CONFIG_MAPS, api.config_map(name, k="v"), status=201, **user)
            assert created["data"]["deletes"] == expected

    with_api(main)
