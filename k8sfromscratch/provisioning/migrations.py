"""Converts what earlier releases have stored to the form that this release writes.

State directories, snapshots and backups must open in every later release. Their readers call this module, so that no
other code knows an earlier form. The user's own files are not converted: their errors name the new form.
"""

from collections.abc import Mapping
from typing import Any

RENAMED_FIELDS = {"cluster": "name", "patience": "timeout_factor"}
"""The names that release 0.37.1 has for fields of the cluster file and for host data."""
APT_PROXY = "/etc/apt/apt.conf.d/90k8sfromscratch-proxy"
"""Release 0.37.1 has written this file on machines. A deployment deletes it."""
EARLIER_PLUGINS = "/usr/lib/cni"
"""Release 0.37.1 has linked to Debian's plugins here, and needs them again after a rollback."""
UNMARKED_LAB_FILES = {"record.json", "lock"}
"""With release 0.37.1, a lab that only pyinfra has deployed has these files, but not the mark of a lab."""


def rename_fields(values: Mapping[str, Any]) -> dict[str, Any]:
    return {RENAMED_FIELDS.get(name, name): value for name, value in values.items()}


def migrate_cluster_file(values: Mapping[str, Any]) -> dict[str, Any]:
    """Releases up to 0.37.2 read `workers: yes` as one machine."""
    counts = {group: int(values[group]) for group in ("masters", "workers") if isinstance(values.get(group), bool)}
    return rename_fields(values) | counts


def migrate_lab_record(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Releases up to 0.37.2 write the unused field `left`.

    Release 0.37.1 records no owner of libvirt's objects. It marks them with the lab's name, and names the pool after it.
    """
    migrated = {name: value for name, value in fields.items() if name != "left"}
    if isinstance(libvirt := fields.get("libvirt"), dict) and not libvirt.get("owner"):
        migrated["libvirt"] = libvirt | {"owner": str(libvirt.get("pool")).removesuffix("-machines")}
    return migrated
