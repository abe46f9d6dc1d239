"""The ports of this host that lead to docker machines, and the settings for them."""

from ipaddress import IPv4Network
from typing import Any

import pytest
from pydantic import ValidationError

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.host_ports import BLOCK_SIZE, HostPort, choose_first_port
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


def test_the_largest_lab_has_different_ports_within_its_block(state_directory: StateDirectory) -> None:
    provider = provider_for(
        ClusterSpec(provider="docker", masters=9, workers=90, first_host_port=5000), state_directory
    )
    ports = [*(provider.access(machine).port for machine in provider.spec.machines), *provider.get_api_ports().values()]
    assert len(set(ports)) == 9 + 90 + 9
    assert set(ports) <= set(range(5000, 5000 + BLOCK_SIZE))
    assert provider.build_host_data()["published_api_ports"]["master-2"] == 5002


@pytest.mark.parametrize("pattern", ["10.{}.0.0/24", "10.89.{}.0/24"])
def test_adjacent_labs_get_different_blocks_below_the_node_ports(pattern: str) -> None:
    firsts = {choose_first_port(IPv4Network(pattern.format(number))) for number in range(80, 160)}
    assert len(firsts) == 80
    assert max(firsts) + BLOCK_SIZE <= 30000


@pytest.mark.parametrize("ports", [["8080:30080", "8080:worker-2:53/udp"], "8080:30080, 8080:worker-2:53/udp"])
def test_ports_are_a_list_or_a_text(ports: Any) -> None:
    assert ClusterSpec(provider="docker", ports=ports).published_ports == [
        HostPort(8080, "master-1", 30080, "tcp"),
        HostPort(8080, "worker-2", 53, "udp"),
    ]


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"ports": ["80"]}, "'80' is not HOST_PORT:"),
        ({"ports": ["70000:80"]}, "ports from 1 to 65535"),
        ({"ports": [133322]}, "a text in quotes"),  # YAML reads 2222:22 as a number with base 60
        ({"ports": ["80:80", "80:worker-1:81"]}, "80/tcp is listed twice"),
        ({"ports": ["80:worker-3:80"]}, "no machine 'worker-3'"),
        ({"ports": ["5001:80"], "first_host_port": 5000}, "needs for the API and SSH"),
        ({"ports": ["80:80"], "provider": "nspawn"}, "not supported for nspawn machines.*only for docker"),
    ],
)
def test_invalid_settings_are_rejected(fields: dict[str, Any], message: str) -> None:
    with pytest.raises(ValidationError, match=message):
        ClusterSpec.model_validate({"provider": "docker"} | fields)
