"""Tests --feature-gates and --runtime-config of the apiserver. It accepts values that describe its state."""

import pytest

from k8sfromscratch.api.enablement import select_betas
from k8sfromscratch.api.schema import beta_versions
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.apiserver.config import ApiServerFlags


def parse(flag: str) -> ApiServerFlags:
    return ApiServerFlags.parse(["--etcd-servers=http://127.0.0.1:2379", flag])


@pytest.mark.parametrize(
    "flag",
    [
        "--feature-gates=SidecarContainers=true,PodLevelResources=true,AllAlpha=false",
        "--feature-gates=kube:WatchList=true",
        "--runtime-config=apps/v1=true,v1=true,api/ga=true,api/beta=false",
        "--runtime-config=certificates.k8s.io/v1/clustertrustbundles=true",
        "--runtime-config=resource.k8s.io/v1beta1=true,resource.k8s.io/v1beta2/resourceclaims=false",
    ],
)
def test_values_that_describe_the_state_are_accepted(flag: str) -> None:
    parse(flag)


@pytest.mark.parametrize(
    ("flag", "reason"),
    [
        ("--feature-gates=Nope=true", "unrecognized feature gate: Nope"),
        ("--feature-gates=GenericWorkload=true", "GenericWorkload cannot be on: the server has the default features"),
        ("--feature-gates=CRDValidationRatcheting=false", "CRDValidationRatcheting cannot be off"),
        ("--runtime-config=api/alpha=true", "api/alpha cannot be on: the server has all stable versions, and of the"),
        ("--runtime-config=api/all=false", "api/all cannot be off"),
        ("--runtime-config=scheduling.k8s.io/v1alpha3=true", "scheduling.k8s.io/v1alpha3 cannot be on"),
        ("--runtime-config=apps/v1=false", "apps/v1 cannot be off"),
        ("--runtime-config=resource.k8s.io/v1alpha3=true", "resource.k8s.io/v1alpha3 cannot be on"),
        ("--runtime-config=example.com/v1=true", "example.com/v1 is not served"),
    ],
)
def test_other_values_are_rejected(flag: str, reason: str) -> None:
    with pytest.raises(FlagError, match=reason):
        parse(flag)


@pytest.mark.parametrize("stage", ["api/all", "api/beta"])
def test_a_stage_turns_on_the_beta_versions_that_no_other_entry_turns_off(stage: str) -> None:
    assert select_betas(parse(f"--runtime-config={stage}=true").runtime_config) == tuple(beta_versions.RESOURCES)
    config = parse(f"--runtime-config={stage}=true,resource.k8s.io/v1beta1=false").runtime_config
    assert {resource.version for resource in select_betas(config)} == {"v1beta2"}
