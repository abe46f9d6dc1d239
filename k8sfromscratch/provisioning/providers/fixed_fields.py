"""Checks that a changed configuration fits the existing lab. Some fields cannot change while a lab exists: provider,
names, addresses of the machines, and the cluster's IP families, address ranges and domain.

    before the first object is created ──► `save` saves the fields in the record
    any later `up`                     ──► `check` rejects different values
    down, status, stop, start          ──► `load_existing_spec` uses the saved values

The configuration comes from a file and from the environment, so two commands can easily have different values. With a
wrong value, `make lab-down` would search for other machines, find none, and lose track of the running ones.
"""

from k8sfromscratch.provisioning.cluster.cluster_file import ClusterFile
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec, load_spec, parse_spec

FIELDS = (
    *("provider", "name", "machine_cidr", "masters", "runtime", "backend", "cni"),
    *("pod_cidr", "service_cidr", "cluster_domain", "ip_families", "pod_cidr_ipv6", "service_cidr_ipv6"),
)
RESTORING = "restoring"
"""This file exists in the home while `provisioning.providers.snapshots` replaces the machines and keys."""


def load_existing_spec(home: ClusterHome) -> ClusterSpec:
    """Returns the configuration that the existing lab was created with, regardless of the current LAB_* variables.

    Machines that another program creates are not a part of it.
    """
    spec = load_spec()
    return spec if spec.traits.own_commands else load_spec(fixed_fields=LabRecord.load(home).made_with)


def load_spec_for_removal(home: ClusterHome) -> ClusterSpec:
    """The same as `load_existing_spec`, but an invalid file or variable does not keep an existing lab from its removal."""
    try:
        return load_existing_spec(home)
    except SpecError:
        if made_with := LabRecord.load(home).made_with:
            # The removal needs neither ports nor addresses on a bridge, which are valid only with the file's pools.
            unused = ("ports", "_cidr") if made_with.get("libvirt_bridge") else ("ports",)
            needed = {field: value for field, value in made_with.items() if not field.endswith(unused)}
            return parse_spec(ClusterFile(home.applied_file), {}, needed)
        raise


def check(spec: ClusterSpec, home: ClusterHome) -> None:
    """Raises SpecError if the lab was created with other values, and ProvisioningError if it is partly restored."""
    if (home.path / RESTORING).exists():
        raise ProvisioningError(
            f"a restore was interrupted: run `kfs cluster snapshot restore` again, or `{home.destroy_command}`"
        )
    fixed = _list_values(spec)
    for field, saved in LabRecord.load(home).made_with.items():
        wanted = fixed.get(field, saved)
        if wanted != saved and field != "masters":  # it is saved only for `load_existing_spec`
            second = "another name" if home.is_in_state_directory else "its own directory in KFS_LAB_DIR"
            raise SpecError(
                f"{field}: the existing lab was created with {saved!r}, which cannot be"
                f" changed (got {wanted!r}): restore it or run `{home.destroy_command}`; a second lab needs {second}"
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
