"""MutatingAdmissionPolicies: apply configurations, JSON patches, parameters, reinvocation, and mutations that fail."""

import json

import pytest

from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

GROUP = "/apis/admissionregistration.k8s.io/v1"
POLICIES, BINDINGS = f"{GROUP}/mutatingadmissionpolicies", f"{GROUP}/mutatingadmissionpolicybindings"
CONFIG_MAPS, PODS = "/api/v1/namespaces/default/configmaps", "/api/v1/namespaces/default/pods"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"


def apply(expression):
    return {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}


def patch(expression):
    return {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}


def policy(*mutations, name="p", resources=("configmaps",), groups=("",), **spec):
    rule = {
        "apiGroups": list(groups),
        "apiVersions": ["v1"],
        "operations": ["CREATE", "UPDATE"],
        "resources": list(resources),
    }
    defaults = {"matchConstraints": {"resourceRules": [rule]}, "reinvocationPolicy": "Never"}
    return {"metadata": {"name": name}, "spec": {**defaults, "mutations": list(mutations), **spec}}


async def configure(api: Api, *policies, **binding):
    for mutating_policy in policies:
        await api.json("POST", POLICIES, mutating_policy, status=201)
        name = mutating_policy["metadata"]["name"]
        spec = {"policyName": name, **binding}
        await api.json("POST", BINDINGS, {"metadata": {"name": f"{name}-binding"}, "spec": spec}, status=201)
    await api.server.feed.caught_up()


async def create(api: Api, name="a", status=201, **data):
    return await api.json("POST", CONFIG_MAPS, api.config_map(name, **data), status=status)


@pytest.mark.parametrize(
    ("mutation", "data"),
    [
        (apply('Object{data: {"b": object.data["a"] + "!"}}'), {"a": "1", "b": "1!"}),
        (patch('[JSONPatch{op: "add", path: "/data/b", value: "2"}]'), {"a": "1", "b": "2"}),
        (
            patch('[JSONPatch{op: "add", path: "/data/" + jsonpatch.escapeKey("x/y"), value: "2"}]'),
            None,
        ),
        (
            patch('[JSONPatch{op: "test", path: "/data/a", value: "9"}, JSONPatch{op: "remove", path: "/data/a"}]'),
            {"a": "1"},
        ),
        (patch("[]"), {"a": "1"}),
    ],
)
def test_policies_change_objects(with_api: RunWithApi, mutation, data):
    async def main(api: Api) -> None:
        await configure(api, policy(mutation))
        if data is None:  # the escaped key is not valid in a ConfigMap, which its message shows
            rejected = await create(api, a="1", status=422)
            assert "data[x/y]" in json.dumps(rejected)
        else:
            assert (await create(api, a="1"))["data"] == data

    with_api(main)


def test_a_sidecar_is_merged_into_the_pod_template_and_gets_defaults(with_api: RunWithApi) -> None:
    sidecar = 'Object.spec.template.spec.initContainers{name: "mesh", image: "mesh", restartPolicy: "Always"}'
    expression = (
        "Object{spec: Object.spec{template: Object.spec.template{spec: Object.spec.template.spec{initContainers: ["
        f"{sidecar}]}}}}}}}}"
    )

    async def main(api: Api) -> None:
        condition = {
            "name": "no-mesh",
            "expression": '!object.spec.template.spec.?initContainers.orValue([]).exists(c, c.name == "mesh")',
        }
        await configure(
            api, policy(apply(expression), resources=["deployments"], groups=["apps"], matchConditions=[condition])
        )
        labels = {"app": "web"}
        pod = {"initContainers": [{"name": "own", "image": "i"}], "containers": [{"name": "c", "image": "i"}]}
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        created = await api.json("POST", DEPLOYMENTS, {"metadata": {"name": "web"}, "spec": spec}, status=201)
        containers = created["spec"]["template"]["spec"]["initContainers"]
        assert [mutating_policy["name"] for mutating_policy in containers] == ["own", "mesh"]
        assert containers[1]["terminationMessagePath"] == "/dev/termination-log"

    with_api(main)


def test_mutations_can_use_parameters_and_variables(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await create(api, "settings", team="blue")
        mutating_policy = policy(
            apply('Object{metadata: Object.metadata{labels: {"team": variables.team}}}'),
            paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
            variables=[{"name": "team", "expression": "params.data.team"}],
        )
        reference = {"name": "settings", "namespace": "default", "parameterNotFoundAction": "Deny"}
        await configure(api, mutating_policy, paramRef=reference)
        assert (await create(api))["metadata"]["labels"] == {"team": "blue"}
        await api.json("DELETE", f"{CONFIG_MAPS}/settings", status=200)
        await api.server.feed.caught_up()
        rejected = await create(api, "b", status=403)
        assert "no params found for policy binding" in rejected["message"]

    with_api(main)


@pytest.mark.parametrize(("reinvocation", "count"), [("Never", "1"), ("IfNeeded", "2")])
def test_a_policy_runs_again_if_a_later_one_changes_the_object(with_api: RunWithApi, reinvocation, count):
    """The first policy counts the keys of the data; the second one adds a key."""
    counting = policy(
        apply('Object{metadata: Object.metadata{annotations: {"keys": string(object.data.size())}}}'),
        name="a",
        reinvocationPolicy=reinvocation,
    )

    async def main(api: Api) -> None:
        await configure(api, counting, policy(apply('Object{data: {"more": "1"}}'), name="b"))
        assert (await create(api, k="1"))["metadata"]["annotations"] == {"keys": count}

    with_api(main)


@pytest.mark.parametrize(
    ("mutation", "said"),
    [
        (apply("Object{data: object.none}"), "no such key: none"),
        (apply("Object{metadata: Object.spec{}}"), 'unexpected type name "Object.spec", expected "Object.metadata"'),
        (patch('[JSONPatch{op: "remove", path: "/data/none"}]'), "JSON Patch: "),
        (apply("Object{data: Object.data{a: 1}}"), "cannot unmarshal number"),
    ],
)
def test_a_failing_mutation_rejects_or_allows_the_request(with_api: RunWithApi, mutation, said):
    async def main(api: Api) -> None:
        await configure(api, policy(mutation))
        rejected = await create(api, a="1", status=403)
        assert rejected["message"].startswith("policy 'p' with binding 'p-binding' denied request: ")
        assert said in rejected["message"] and rejected["reason"] == "Invalid"
        changed = {"spec": {"failurePolicy": "Ignore"}}
        merge = {"content-type": "application/merge-patch+json"}
        await api.json("PATCH", f"{POLICIES}/p", changed, headers=merge, status=200)
        await api.server.feed.caught_up()
        assert (await create(api, a="1"))["data"] == {"a": "1"}

    with_api(main)


def test_atomic_lists_cannot_be_merged(with_api: RunWithApi) -> None:
    arguments = 'Object{spec: Object.spec{containers: [Object.spec.containers{name: "c", args: ["x"]}]}}'

    async def main(api: Api) -> None:
        await configure(api, policy(apply(arguments), resources=["pods"]))
        await api.json("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
        pod = {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
        rejected = await api.json("POST", PODS, pod, status=403)
        assert rejected["message"].endswith("may not mutate atomic arrays, maps or structs: .spec.containers[0].args")

    with_api(main)


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"mutations": []}, "spec.mutations"),
        ({"reinvocationPolicy": ""}, "spec.reinvocationPolicy"),
        ({"mutations": [{"patchType": "JSONPatch"}]}, "spec.mutations[0].jsonPatch"),
        ({"mutations": [{**apply("Object{}"), "jsonPatch": {"expression": "[]"}}]}, "spec.mutations[0].jsonPatch"),
        ({"mutations": [apply("1")]}, "spec.mutations[0].applyConfiguration.expression"),
        ({"mutations": [patch("[1]")]}, "spec.mutations[0].jsonPatch.expression"),
    ],
)
def test_invalid_policies_are_rejected(with_api: RunWithApi, changes, field):
    async def main(api: Api) -> None:
        rejected = await api.json("POST", POLICIES, policy(apply("Object{}"), **changes), status=422)
        assert field in [cause["field"] for cause in rejected["details"]["causes"]]

    with_api(main)


def test_an_unknown_field_fails_a_mutation_whatever_the_client_requests(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await configure(api, policy(patch('[JSONPatch{op: "add", path: "/newer", value: "2"}]')))
        rejected = await api.json("POST", CONFIG_MAPS, api.config_map("a"), status=403, fieldValidation="Ignore")
        assert 'unknown field "newer"' in rejected["message"]

    with_api(main)
