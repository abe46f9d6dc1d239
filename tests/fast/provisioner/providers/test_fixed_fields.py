"""Some fields cannot change while a lab exists."""

from typing import Any

import pytest

from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.providers import fixed_fields
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec


def record_of(spec: ClusterSpec) -> LabRecord:
    record = LabRecord()
    fixed_fields.save(spec, record)
    return record


@pytest.mark.parametrize(
    ("changed", "said"),
    [
        (
            {"provider": "libvirt"},
            ("provider: the existing lab was created with 'nspawn', .* restore it or run `make lab-down`"),
        ),
        ({"name": "other"}, "name: the existing lab was created with 'kfs'"),
        ({"machine_cidr": "10.99.0.0/24"}, "machine_cidr: the existing lab was created with '10.89.0.0/24'"),
        (
            {"pod_cidr": "10.200.0.0/16"},
            r"pod_cidr: the existing lab was created with '10.244.0.0/16', .*: restore it",
        ),
        ({"service_cidr": "10.97.0.0/16"}, r"service_cidr: the existing lab was created with '10.96.0.0/16'"),
        ({"ip_families": "ipv4,ipv6"}, r"ip_families: the existing lab was created with 'ipv4', .*restore it"),
        ({"backend": "host-gw"}, r"backend: the existing lab was created with 'vxlan', .*restore it"),
        ({"shared_directory": "/srv"}, r"shared_directory: the existing lab was created with ''"),
        ({"cluster_domain": "k8s.lan"}, r"cluster_domain: the existing lab was created with 'cluster.local'"),
    ],
)
def test_fixed_fields_cannot_change_while_the_lab_exists(home: ClusterHome, changed: dict[str, Any], said: str) -> None:
    record = record_of(ClusterSpec())
    record.save(home)
    with pytest.raises(SpecError, match=said):
        fixed_fields.check(ClusterSpec(**changed), home)


def test_other_fields_can_change(home: ClusterHome) -> None:
    record = record_of(ClusterSpec())
    record.save(home)
    fixed_fields.check(ClusterSpec(workers=5, libvirt_uri="qemu:///session", node_port_range="30000-30999"), home)
    LabRecord().save(home)
    fixed_fields.check(ClusterSpec(name="other", masters=3), home)


@pytest.mark.parametrize(("field", "value"), [("memory_mb", 4096), ("disk_gb", 40)])
def test_fields_without_effect_on_existing_machines_cannot_change(home: ClusterHome, field: str, value: int) -> None:
    record = record_of(ClusterSpec())
    record.save(home)
    with pytest.raises(SpecError, match=rf"{field}: .* cannot be changed .got '{value}'.: restore it"):
        fixed_fields.check(ClusterSpec.model_validate({field: value}), home)


def test_the_libvirt_daemon_cannot_change(home: ClusterHome) -> None:
    record = record_of(ClusterSpec(provider="libvirt"))
    record.save(home)
    with pytest.raises(SpecError, match="libvirt_uri: the existing lab was created with 'qemu:///system'"):
        fixed_fields.check(ClusterSpec(provider="libvirt", libvirt_uri="qemu:///session", libvirt_bridge="br0"), home)


def test_the_gateway_cannot_change(home: ClusterHome) -> None:
    record_of(ClusterSpec(provider="libvirt")).save(home)
    changed = ClusterSpec.model_validate({"provider": "libvirt", "machine_network": {"gateway": "10.89.0.2"}})
    with pytest.raises(SpecError, match=r"machine_network.gateway: the existing lab was created with '10.89.0.1'"):
        fixed_fields.check(changed, home)
