"""The status of ValidatingAdmissionPolicies reports expressions with wrong types."""

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS, VALIDATING_ADMISSION_POLICIES
from tests.support.cluster.controller_manager.fixtures import select_controllers

CONTROLLERS = select_controllers("validatingadmissionpolicy-status-controller")
NAMES = {"plural": "widgets", "kind": "Widget"}
SCHEMA = {
    "type": "object",
    "properties": {"spec": {"type": "object", "properties": {"size": {"type": "integer"}}}},
}


def make_policy(expression, group="apps", resource="deployments"):
    rule = {"apiGroups": [group], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": [resource]}
    return {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": expression}]}


def test_wrong_fields_of_built_in_and_custom_resources_are_reported(play):
    async def story(cluster):
        async def checked(name, generation=1):
            async def has_status():
                status = (await cluster.get(VALIDATING_ADMISSION_POLICIES, name, None))["status"]
                return status if status.get("observedGeneration") == generation else None

            status = await cluster.until(has_status)
            return status["typeChecking"]

        await cluster.apply(
            VALIDATING_ADMISSION_POLICIES, "built-in", make_policy("object.spec.replica > 1"), namespace=None
        )
        (warning,) = (await checked("built-in"))["expressionWarnings"]
        assert warning["fieldRef"] == "spec.validations[0].expression"
        assert warning["warning"].startswith("apps/v1, Kind=Deployment: ERROR: <input>:1:12: undefined field 'replica'")
        patch = {"spec": make_policy("object.spec.replicas > 1")}
        await cluster.client.patch(VALIDATING_ADMISSION_POLICIES, "built-in", patch)
        assert await checked("built-in", generation=2) == {}

        version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": SCHEMA}}
        definition = {"group": "example.com", "scope": "Namespaced", "names": NAMES, "versions": [version]}
        await cluster.apply(CUSTOM_RESOURCE_DEFINITIONS, "widgets.example.com", definition, namespace=None)

        async def established():
            definition = await cluster.get(CUSTOM_RESOURCE_DEFINITIONS, "widgets.example.com", None)
            return is_condition_true(definition, "Established")

        await cluster.until(established)
        expression = "object.spec.size > 1 && object.metadata.uid != '' && object.spec.color == 'red'"
        policy = make_policy(expression, "example.com", "widgets")
        await cluster.apply(VALIDATING_ADMISSION_POLICIES, "custom", policy, namespace=None)
        (warning,) = (await checked("custom"))["expressionWarnings"]
        assert "example.com/v1, Kind=Widget: ERROR: <input>:1:65: undefined field 'color'" in warning["warning"]
        await cluster.apply(
            VALIDATING_ADMISSION_POLICIES, "unknown", make_policy("object.a == 1", "none.com"), namespace=None
        )
        assert await checked("unknown") == {}

    play(story, options=CONTROLLERS)
