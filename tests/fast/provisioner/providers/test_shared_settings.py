"""The lab and your own machines have the same settings, and the roles get the same data from both."""

from typing import Any

import pytest

from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for
from k8sfromscratch.provisioning.providers.traits import PROVIDERS

MASTERS = [{"name": "master-1", "address": "10.72.1.11", "address_ipv6": "fd00:10:72:1::11"}]


def test_settings_are_defined_once() -> None:
    repeated = ClusterSettings.model_fields.keys() & {*ClusterSpec.__annotations__, *OwnMachines.__annotations__}
    assert repeated == {"load_balancer_addresses"}, "the lab has another default only for this one"


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"runtime": "docker"}, {"runtime": "docker"}),
        ({"history_minutes": 9, "metrics_address": "0.0.0.0"}, {"history_minutes": 9, "metrics_address": "0.0.0.0"}),
        ({"ip_families": "ipv6,ipv4"}, {"ip_families": "ipv6,ipv4", "dns_address": "fd00:10:96::a"}),
    ],
)
def test_both_kinds_of_cluster_give_the_roles_the_same_data(
    state_directory: StateDirectory, settings: dict[str, Any], expected: dict[str, Any]
) -> None:
    settings = settings | {"load_balancer_addresses": "192.0.2.0/28"}
    variables = {f"LAB_{name.upper()}": str(value) for name, value in settings.items()}
    provider = provider_for(load_spec(environ=variables), state_directory)
    own = OwnMachines.model_validate(
        settings | {"name": "kfs", "masters": MASTERS, "directory": str(provider.directory)}
    )
    assert provider.build_host_data() | {"shares_disk": False, "bundle": ""} == own.cluster_data() | {
        "host_addresses": provider.list_host_addresses(),
        "is_lab": True,
        "lab_storage": "/mnt/volumes",
        "published_api_ports": {},
    }
    assert expected.items() <= own.cluster_data().items()


@pytest.mark.parametrize("name", PROVIDERS)
def test_each_provider_of_the_table_can_be_configured(state_directory: StateDirectory, name: str) -> None:
    provider = provider_for(ClusterSpec(provider=name), state_directory)
    assert isinstance(provider, Provider)
    assert set(provider.spec.traits.fixed_fields) <= ClusterSpec.model_fields.keys()
    assert provider.build_host_data()["admin_kubeconfig"] == str(provider.kubeconfig)
