"""A lab on a slow host gets more time."""

import pytest

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


@pytest.mark.parametrize(
    ("provider", "setting", "factor", "grace_s"),
    [("nspawn", 0, 1, 40), ("docker", 0, 1, 40), ("libvirt", 0, 6, 80), ("docker", 4, 4, 80), ("libvirt", 1, 1, 40)],
)
def test_the_setting_replaces_the_providers_default(
    provider: str, setting: int, factor: int, grace_s: int, state_directory: StateDirectory
) -> None:
    spec = ClusterSpec.model_validate({"provider": provider, "timeout_factor": setting})
    data = provider_for(spec, state_directory).build_host_data()
    assert (data["timeout_factor"], data["node_monitor_grace_period_s"]) == (factor, grace_s)


def test_without_fast_failover_a_node_has_upstreams_time(state_directory: StateDirectory) -> None:
    spec = ClusterSpec.model_validate({"provider": "nspawn", "fast_failover": False})
    assert provider_for(spec, state_directory).build_host_data()["node_monitor_grace_period_s"] == 50
