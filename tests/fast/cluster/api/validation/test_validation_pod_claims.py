"""Pods that name ResourceClaims. Each cause must have upstream's path, reason and message."""

from typing import Any

import pytest

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.schema.decode import check
from k8sfromscratch.api.validation import validate_create

GPU = {"name": "gpu", "resourceClaimName": "shared"}


def find_causes(entries: list[Any], references: list[Any], **spec: Any) -> list[tuple[str, str]]:
    container = {"name": "a", "image": "b", "resources": {"claims": references}}
    content = {
        "metadata": {"name": "web", "namespace": "a"},
        "spec": {"resourceClaims": entries, "containers": [container], **spec},
    }
    pod, _ = check(PODS, content)
    set_defaults(PODS, pod)
    return [(cause.field, cause.message) for cause in validate_create(PODS, pod)]


def test_valid_claims_are_accepted() -> None:
    template = {"name": "nic", "resourceClaimTemplateName": "one.nic"}
    references = [{"name": "gpu"}, {"name": "nic", "request": "fast"}, {"name": "nic", "request": "slow"}]
    assert find_causes([GPU, template], references) == []


@pytest.mark.parametrize(
    ("entry", "field", "message"),
    [
        ({**GPU, "resourceClaimTemplateName": "t"}, "", "at most one of `resourceClaimName` or `resourceClaimTempl"),
        ({"name": "gpu"}, "", "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"),
        ({**GPU, "resourceClaimName": "A b"}, ".resourceClaimName", "a lowercase RFC 1123 subdomain must consist of"),
        ({**GPU, "name": "a.gpu"}, ".name", "must not contain dots"),
    ],
)
def test_invalid_claims_are_rejected(entry: dict[str, str], field: str, message: str) -> None:
    ((found_field, found),) = find_causes([entry], [])
    assert found_field == f"spec.resourceClaims[0]{field}"
    assert message in found


def test_names_of_claims_are_unique() -> None:
    assert find_causes([GPU, GPU], []) == [("spec.resourceClaims[1].name", 'Duplicate value: "gpu"')]


@pytest.mark.parametrize(
    ("entries", "references", "message"),
    [
        ([GPU], [{"name": "gpo"}], 'Not found: "gpo": must be one of the names in pod.spec.resourceClaims: gpu'),
        ([], [{"name": "gpu"}], 'Not found: "gpu": must be one of the names in pod.spec.resourceClaims which is empty'),
        ([GPU], [{"name": ""}], "Required value"),
    ],
)
def test_containers_can_only_use_claims_of_their_pod(entries: list[Any], references: list[Any], message: str) -> None:
    assert find_causes(entries, references) == [("spec.containers[0].resources.claims[0]", message)]


@pytest.mark.parametrize(
    ("first", "second", "value"), [("", "", "gpu"), ("", "a", "gpu"), ("a", "", "gpu"), ("a", "a", "gpu/a")]
)
def test_containers_use_each_device_once(first: str, second: str, value: str) -> None:
    references = [{"name": "gpu", **({"request": request} if request else {})} for request in (first, second)]
    assert find_causes([GPU], references) == [("spec.containers[0].resources.claims[1]", f'Duplicate value: "{value}"')]


def test_the_resources_of_a_pod_have_no_claims() -> None:
    causes = find_causes([GPU], [], resources={"claims": [{"name": "gpu"}]})
    assert causes == [("spec.resources.claims", "Forbidden: claims may not be set for Resources at pod-level")]
