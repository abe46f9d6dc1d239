"""Some fields cannot change while a lab exists."""

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import fixed_fields, loader
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from tests.support.checks.error_codes import naming


def record_of(spec: ClusterSpec) -> LabRecord:
    record = LabRecord()
    fixed_fields.save(spec, record)
    return record


@pytest.mark.parametrize(
    ("field", "earlier", "value"),
    [
        ("provider", "nspawn", "libvirt"),
        ("name", "kfs", "other"),
        ("machine_cidr", "10.72.1.0/24", "10.99.0.0/24"),
        ("pod_cidr", "10.244.0.0/16", "10.200.0.0/16"),
        ("service_cidr", "10.96.0.0/16", "10.97.0.0/16"),
        ("ip_families", "ipv4", "ipv4,ipv6"),
        ("backend", "vxlan", "host-gw"),
        ("shared_directory", "", "/srv"),
        ("cluster_domain", "cluster.local", "k8s.lan"),
        ("memory_mb", "2048", "4096"),
        ("disk_gb", "10", "40"),
    ],
)
def test_fixed_fields_cannot_change_while_the_lab_exists(
    state_directory: StateDirectory, field: str, earlier: str, value: str
) -> None:
    record_of(ClusterSpec()).save(state_directory)
    with pytest.raises(SpecError, match=naming(Code.IMMUTABLE_SETTING, field, repr(earlier), "make lab-down")):
        fixed_fields.check(ClusterSpec.model_validate({field: value}), state_directory)


def test_other_fields_can_change(state_directory: StateDirectory) -> None:
    record = record_of(ClusterSpec())
    record.save(state_directory)
    fixed_fields.check(
        ClusterSpec(workers=5, libvirt_uri="qemu:///session", node_port_range="30000-30999"), state_directory
    )
    LabRecord().save(state_directory)
    fixed_fields.check(ClusterSpec(name="other", masters=3), state_directory)


def test_the_libvirt_daemon_cannot_change(state_directory: StateDirectory) -> None:
    record = record_of(ClusterSpec(provider="libvirt"))
    record.save(state_directory)
    with pytest.raises(SpecError, match=naming(Code.IMMUTABLE_SETTING, "libvirt_uri", "qemu:///system")):
        fixed_fields.check(
            ClusterSpec(provider="libvirt", libvirt_uri="qemu:///session", libvirt_bridge="br0"), state_directory
        )


def test_the_gateway_cannot_change(state_directory: StateDirectory) -> None:
    record_of(ClusterSpec(provider="libvirt")).save(state_directory)
    changed = ClusterSpec.model_validate({"provider": "libvirt", "machine_network": {"gateway": "10.72.1.2"}})
    with pytest.raises(SpecError, match=naming(Code.IMMUTABLE_SETTING, "machine_network.gateway", "10.72.1.1")):
        fixed_fields.check(changed, state_directory)


def test_a_lab_with_an_earlier_default_range_keeps_it(tmp_path) -> None:
    variables = {"KFS_LAB_DIR": str(tmp_path / "lab")}
    state_directory = StateDirectory.of_lab(variables)
    (tmp_path / "cluster.yaml").write_text("{provider: nspawn, api_virtual_address: 10.89.0.9}")
    with LabRecord.locked(state_directory) as record:
        fixed_fields.save(ClusterSpec(machine_cidr="10.89.0.0/24"), record)
    spec = loader.load_spec(tmp_path / "cluster.yaml", variables)
    fixed_fields.check(spec, state_directory)
    assert not spec.machine_cidr.overlaps(ClusterSpec().machine_cidr)
    assert spec.own_ports_from == ClusterSpec().own_ports_from
