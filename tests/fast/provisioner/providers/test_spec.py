"""The configuration of the lab: errors name the field, and each machine has a fixed address."""

from ipaddress import IPv4Address
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.cluster_file import LAB_FILE
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from tests.support.checks.error_codes import naming


def test_the_repositorys_configuration_is_the_documented_lab() -> None:
    spec = load_spec(LAB_FILE, {})
    assert [(machine.name, machine.role) for machine in spec.machines] == [
        ("master-1", "master"),
        ("worker-1", "worker"),
        ("worker-2", "worker"),
    ]
    assert (spec.provider, spec.runtime) == ("nspawn", "containerd")


def test_environment_overrides_the_file(tmp_path: Path) -> None:
    file = tmp_path / "lab.yaml"
    file.write_text("workers: 5\nname: one\n")
    spec = load_spec(file, {"LAB_WORKERS": "3", "LAB_MACHINE_CIDR": "10.99.0.0/24", "LAB_UNRELATED": "x"})
    assert (spec.workers, spec.name, spec.gateway) == (3, "one", IPv4Address("10.99.0.1"))


@pytest.mark.parametrize(
    ("text", "environ", "says"),
    [
        ("workers: two", {}, "workers: Input should be a valid integer"),
        ("", {"LAB_WORKERS": "-1"}, "workers: Input should be greater than or equal to 0 (got '-1', from LAB_WORKERS)"),
        ("masters: 2", {}, "masters: 2 masters tolerate no more failures than 1"),
        ("", {"LAB_MASTERS": "11"}, "masters: Input should be less than or equal to 9 (got '11', from LAB_MASTERS)"),
        ("provider: xen", {}, "provider: Input should be 'nspawn', 'docker', 'podman', 'libvirt'"),
        ("runtime: runc", {}, "runtime: Input should be 'containerd' or 'docker'"),
        (
            "provider: libvirt",
            {"LAB_SHARED_DIRECTORY": "/srv"},
            "shared_directory is not supported for libvirt machines of the lab, only for nspawn",
        ),
        ("name: Not_a_name", {}, "name: String should match pattern"),
        ("machine_cidr: 10.0.0.0/28", {}, "machine_cidr: a /24 or larger is needed"),
        ("machine_cidr: 10.0.0.1/24", {}, "machine_cidr: "),
        ("pod_cidr: 10.96.0.0/12", {}, "pod_cidr 10.96.0.0/12 and service_cidr 10.96.0.0/16 overlap"),
        ("", {"LAB_IP_FAMILIES": "ipv5"}, "ip_families: Input should be 'ipv4', 'ipv6', 'ipv4,ipv6' or 'ipv6,ipv4'"),
        (
            "provider: vagrant",
            {"LAB_IP_FAMILIES": "ipv6"},
            "ip_families ipv6 is not supported for vagrant machines of the lab, only for nspawn",
        ),
        ("ip_families: ipv6", {"LAB_POD_CIDR_IPV6": "fd00::/65"}, "pod_cidr_ipv6 fd00::/65 is too small"),
        ("ip_families: ipv4,ipv6", {"LAB_POD_CIDR_IPV6": "fd00::/63"}, "each of the 3 nodes needs a /64"),
        ("pod_cidr: 10.244.0.0/20", {"LAB_WORKERS": "16"}, "each of the 17 nodes needs a /24"),
        ("ip_families: ipv6", {"LAB_SERVICE_CIDR_IPV6": "fd00::/48"}, "must be a range from /64 to /120"),
        (
            "ip_families: ipv6",
            {"LAB_POD_CIDR_IPV6": "fd00:10:72::/56"},
            "the machines' IPv6 addresses fd00:10:72:1::/64 and pod_cidr_ipv6",
        ),
        ("", {"LAB_DISK_GB": "1"}, "disk_gb: a machine needs at least 2 GB"),
        ("node_port_range: 9-1", {}, "node_port_range 9-1 is not a range of ports"),
        ("wrokers: 2", {}, "wrokers: Extra inputs are not permitted"),
        ("- a list", {}, "must contain a mapping of fields to values"),
        ("{", {}, "lab.yaml"),
    ],
)
def test_errors_name_the_field(tmp_path: Path, text: str, environ: dict[str, str], says: str) -> None:
    file = tmp_path / "lab.yaml"
    file.write_text(text or "{}")
    with pytest.raises(SpecError) as refused:
        load_spec(file, environ)
    assert says in str(refused.value)


@settings(deadline=None)
@given(workers=st.integers(0, 90), more=st.integers(0, 10))
def test_more_workers_change_no_address(workers: int, more: int) -> None:
    small, large = ClusterSpec(workers=workers), ClusterSpec(workers=min(workers + more, 90))
    assert small.machines == large.machines[: len(small.machines)]
    addresses = [machine.address for machine in large.machines]
    assert len(set(addresses)) == len(addresses)
    assert all(address in large.machine_cidr and address != large.gateway for address in addresses)


def test_masters_have_fixed_addresses() -> None:
    spec = ClusterSpec(masters=3, workers=1)
    assert [(machine.name, str(machine.address)) for machine in spec.machines if machine.role == "master"] == [
        ("master-1", "10.72.1.11"),
        ("master-2", "10.72.1.12"),
        ("master-3", "10.72.1.13"),
    ]
    assert spec.machines[0].address == IPv4Address("10.72.1.11")


def test_machines_that_have_left_the_configuration_are_surplus() -> None:
    spec = ClusterSpec(masters=1, workers=1)
    assert spec.surplus(["master-1", "worker-1", "worker-2"]) == ["worker-2"]
    assert spec.surplus(["master-1", "master-2", "master-3"]) == ["master-2", "master-3"]


def test_a_mistyped_variable_is_an_error() -> None:
    with pytest.raises(SpecError, match=naming(Code.VARIABLE_MISSPELLED, "LAB_MEMORY_MB")):
        load_spec(LAB_FILE, {"LAB_MEMORY": "4096", "LAB_DIR": "other tools may use such names"})


@pytest.mark.parametrize(
    ("families", "pods", "first", "balanced", "addresses"),
    [
        ("ipv4", "10.244.0.0/16", "10.96.0.1", "10.72.1.200-10.72.1.250", ["10.72.1.11"]),
        ("ipv6", "fd00:10:244::/56", "fd00:10:96::1", "fd00:10:72:1::200-fd00:10:72:1::250", ["fd00:10:72:1::11"]),
        (
            "ipv4,ipv6",
            "10.244.0.0/16,fd00:10:244::/56",
            "10.96.0.1",
            "10.72.1.200-10.72.1.250,fd00:10:72:1::200-fd00:10:72:1::250",
            ["10.72.1.11", "fd00:10:72:1::11"],
        ),
        (
            "ipv6,ipv4",
            "fd00:10:244::/56,10.244.0.0/16",
            "fd00:10:96::1",
            "fd00:10:72:1::200-fd00:10:72:1::250,10.72.1.200-10.72.1.250",
            ["fd00:10:72:1::11", "10.72.1.11"],
        ),
    ],
)
def test_the_families_select_the_addresses_of_pods_services_and_nodes(
    families: str, pods: str, first: str, balanced: str, addresses: list[str]
) -> None:
    spec = ClusterSpec.model_validate({"ip_families": families})
    assert (spec.dump_settings()["pod_cidr"], spec.api_service_address) == (pods, first)
    assert spec.load_balancer_ranges == balanced
    assert spec.node_addresses(spec.machines[0]) == addresses
