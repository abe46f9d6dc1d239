"""Checks that a changed configuration fits the existing lab. Some fields cannot change while a lab exists: provider,
names, addresses of the machines, and the cluster's IP families, address ranges and domain.

    before the first object is created ──► `save` saves the fields in the record
    any later `apply` or `boot`        ──► `check` rejects different values
    destroy, stop, start               ──► `loader.parse_existing_spec` uses the saved values

The configuration comes from a file and from the environment, so two commands can easily have different values. With a
wrong value, `make lab-down` would search for other machines, find none, and lose track of the running ones.
"""

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

FIELDS = (
    *("provider", "name", "machine_cidr", "masters", "runtime", "backend", "cni"),
    *("pod_cidr", "service_cidr", "cluster_domain", "ip_families", "pod_cidr_ipv6", "service_cidr_ipv6"),
)
RESTORING = "restoring"
"""This file exists in the state directory while `provisioning.providers.snapshots` replaces the machines and keys."""


def check(spec: ClusterSpec, state_directory: StateDirectory) -> None:
    """Raises SpecError if the lab was created with other values, and ProvisioningError if it is partly restored."""
    if (state_directory.path / RESTORING).exists():
        raise ProvisioningError(
            f"a restore was interrupted: run `kfs cluster snapshot restore` again, or `{state_directory.destroy_command}`",
            code=Code.RESTORE_INTERRUPTED,
        )
    fixed = _list_values(spec)
    for field, saved in LabRecord.load(state_directory).made_with.items():
        wanted = fixed.get(field, saved)
        if wanted != saved and field != "masters":  # it is saved only for `parse_existing_spec`
            raise SpecError(
                f"{field}: the existing lab was created with {saved!r}, which cannot be"
                f" changed (got {wanted!r}): {state_directory.advise_on_conflict()}",
                code=Code.IMMUTABLE_SETTING,
            )


def save(spec: ClusterSpec, record: LabRecord) -> None:
    """Saves the fields in the record before the first object is created."""
    record.provider = spec.provider
    record.made_with = _list_values(spec)


def _list_values(spec: ClusterSpec) -> dict[str, str]:
    values = {field: str(getattr(spec, field)) for field in (*FIELDS, *spec.traits.fixed_fields)}
    if "machine_network" in spec.traits.own_fields:
        values["machine_network.gateway"] = str(spec.gateway)
        if spec.has_ipv6:
            values["machine_network.cidr_ipv6"] = str(spec.machine_cidr_ipv6)
            values["machine_network.gateway_ipv6"] = str(spec.gateway_ipv6)
    return values
