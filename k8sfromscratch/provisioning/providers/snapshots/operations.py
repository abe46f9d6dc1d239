"""Saves, restores, exports, imports and deletes snapshots. Callers hold the lab's lock for `save` and `restore`.

Each operation can be killed and repeated:

    save       the file `saving` keeps which machines ran; the previous snapshot of this name stays until the end
    restore    while the file `restoring` exists, the lab is a mixture of two states, and only a restore or its removal
               is accepted (`fixed_fields.check`)
"""

import json
import logging
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

import yaml
from pydantic import BaseModel, ValidationError

from k8sfromscratch import __version__
from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, RangeInUse, SpecError
from k8sfromscratch.provisioning.model.sections.section import STORED
from k8sfromscratch.provisioning.model.settings import describe_problem
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.permissions import ensure_private_directory, write_private
from k8sfromscratch.provisioning.providers import created, fixed_fields
from k8sfromscratch.provisioning.providers.base import MachineStore, MemoryStore, Provider
from k8sfromscratch.provisioning.providers.private import protect_lab
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.snapshots import archive, quiet
from k8sfromscratch.provisioning.providers.snapshots.catalog import (
    DESCRIPTION,
    STATE,
    Catalog,
    Description,
    Snapshot,
    create_uid,
    parse_description,
)
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for

log = logging.getLogger(__name__)

KUBECONFIG = "admin.kubeconfig"
CLUSTER_FILE = "cluster.yaml"
KEY_DIRECTORIES = ("pki", "ssh")
KEY_NOTES = "pki.*.json"
"""The roles keep what they know about the machines in such files next to the keys."""
SAVING = "saving"
HOST_FIELDS = (
    *("name", "ports", "first_host_port", "memory_mb", "shared_directory"),
    *("libvirt_uri", "libvirt_bridge", "libvirt_images", "driver", "autostart", "cpus"),
)
"""The machines do not contain these settings, so a restored cluster can have other values."""
CHANGEABLE_FIELDS = ("masters", "workers", "debian", "shutdown_grace_s", "registry", "timeout_factor")
"""The next deployment applies these settings if the file has other values than the snapshot."""


def save(provider: Provider, catalog: Catalog, name: str) -> Snapshot:
    """Stops or pauses the machines, copies them, and starts those again that ran."""
    provider.get_store()  # the provider may have none
    fixed_fields.check(provider.spec, provider.state_directory)
    existing = provider.names()
    saving = provider.state_directory.path / SAVING
    if not existing or not provider.kubeconfig.exists():
        raise ProvisioningError(
            f"the cluster {provider.spec.name} is not deployed: `kfs cluster apply` creates it", code=Code.NOT_DEPLOYED
        )
    provider = provider_for(build_spec(_describe_machines(provider.spec, existing)), provider.state_directory)
    if missing := [machine.name for machine in provider.spec.machines if machine.name not in existing]:
        raise ProvisioningError(f"the machine {missing[0]} does not exist: run `kfs cluster apply` first")
    resized = [machine.name for machine in provider.spec.machines if provider.describe_resize(machine)]
    if changed := [*provider.spec.surplus(existing), *resized]:
        raise ProvisioningError(
            f"the machine {changed[0]} differs from the cluster file: run `kfs cluster apply` first"
        )
    store = provider.get_store()
    machines = provider.spec.machines
    suspended = [machine for machine in machines if isinstance(store, MemoryStore) and store.is_suspended(machine.name)]
    quiet.on_each(suspended, provider.ensure)  # for example, an interrupted `save` has paused them
    running = [machine for machine in machines if existing[machine.name] or machine in suspended]
    if not saving.exists():
        has_dns = len(running) == len(machines) and quiet.has_dns(provider, running[0])
        write_private(saving, json.dumps({"has_dns": has_dns, "running": [machine.name for machine in running]}))
    before = json.loads(saving.read_text())
    description = Description(
        uid=create_uid(),
        name=name,
        created=datetime.now(UTC),
        version=__version__,
        architecture=store.get_architecture(),
        settings=_describe_machines(provider.spec, existing),
        has_dns=before["has_dns"],
    )
    to_start = [machine for machine in machines if machine in running or machine.name in before["running"]]
    try:
        with _changing(catalog):
            if isinstance(store, MemoryStore):
                quiet.pause_cluster(provider, store, running)
            else:
                quiet.stop_cluster(provider, running)
            snapshot = catalog.begin(description)
            _copy_keys(provider.state_directory.path, snapshot.directory / STATE)
            for file in (KUBECONFIG, CLUSTER_FILE):
                shutil.copy(provider.state_directory.path / file, snapshot.directory / STATE)
            quiet.on_each(machines, lambda machine: store.save(machine.name, snapshot.directory))
            catalog.finish(snapshot, name)
    except (ProvisioningError, OSError) as error:  # for example, the disk is full
        log.warning("The snapshot has failed, so the machines start again: %s", error)
        if not isinstance(store, MemoryStore):
            quiet.on_each(machines, provider.stop)  # those that still run have no kubelet
        quiet.start_cluster(provider, to_start, waits_for_dns=False)
        saving.unlink()
        raise
    quiet.start_cluster(provider, to_start, waits_for_dns=description.has_dns)
    saving.unlink()
    return snapshot


def _describe_machines(spec: ClusterSpec, existing: Mapping[str, bool]) -> dict[str, str]:
    fields = [*fixed_fields.FIELDS, *spec.traits.fixed_fields, *spec.traits.own_fields, *CHANGEABLE_FIELDS]
    if spec.pools:
        fields.append("pools")
    counts = {f"{role}s": str(sum(name.startswith(f"{role}-") for name in existing)) for role in ("master", "worker")}
    return {field: _format_field(spec, field) for field in fields} | counts


def _format_field(spec: ClusterSpec, field: str) -> str:
    if isinstance(value := getattr(spec, field), dict | BaseModel):
        return json.dumps(spec.model_dump(mode="json", exclude_defaults=True).get(field, {}))
    return str(value)


def build_spec(settings: Mapping[str, Any]) -> ClusterSpec:
    """Returns the configuration of a snapshot's machines. Raises SpecError."""
    try:
        # The default of `load_balancer_addresses` may be in use.
        return ClusterSpec.model_validate({**settings, "load_balancer_addresses": ""}, context=STORED)
    except ValidationError as error:
        raise SpecError(f"the machines of the snapshot: {describe_problem(error.errors()[0])}") from error


def build_target(
    description: Description, name: str, state_directory: StateDirectory, file_values: Mapping[str, Any] | None
) -> Provider:
    """Returns the provider for the restored cluster. Changes nothing.

    `file_values` are those of the user's cluster file, if there is one. Raises ProvisioningError if the snapshot does not fit
    this file, the existing cluster, or this host.
    """
    saved = description.settings
    settings = {**saved, "name": name}
    if file_values is not None:
        named = {field: value for field, value in file_values.items() if field in (*saved, "pools")}
        wanted = build_spec({"machine_cidr": build_spec(saved).machine_cidr} | named)
        later = {"pools", *(("disk_gb", "image", "image_checksum") if wanted.traits.is_resizable else ())}
        for field in saved.keys() - CHANGEABLE_FIELDS - later - {"name"}:
            settings[field] = _format_field(wanted, field)
        if different := [field for field in saved if field not in HOST_FIELDS and settings[field] != saved[field]]:
            values = ", ".join(f"{field}: {saved[field]}" for field in different)
            raise SpecError(
                f"the snapshot's machines contain other settings than the cluster file, and cannot change them. Set"
                f" these in the file: {values}",
                code=Code.SNAPSHOT_MISMATCH,
            )
        if "pools" in saved:
            pools = json.loads(_format_field(build_spec(saved), "pools"))
            for pool in pools.keys() & wanted.pools.keys():
                pools[pool]["libvirt_uri"] = wanted.pools[pool].libvirt_uri
            settings["pools"] = json.dumps(pools)
    provider = provider_for(build_spec(settings), state_directory)
    if LabRecord.load(provider.state_directory).provider not in ("", provider.spec.provider):
        raise ProvisioningError(
            f"the cluster {name} exists with {LabRecord.load(provider.state_directory).provider} machines, but the snapshot has"
            f" {provider.spec.provider} machines: choose another name with --name, or run `kfs cluster destroy`",
            code=Code.SNAPSHOT_MISMATCH,
        )
    if (architecture := provider.get_store().get_architecture()) != description.architecture:
        raise ProvisioningError(
            f"the snapshot's machines need {description.architecture}, but this host has {architecture}",
            code=Code.SNAPSHOT_MISMATCH,
        )
    try:
        provider.check_restore()
    except RangeInUse as error:
        raise SpecError(
            f"{error.overlap}; a snapshot keeps its addresses: restore it into the cluster that has them (--name),"
            " remove that cluster or network first, or use another host",
            code=Code.SNAPSHOT_MISMATCH,
        ) from error
    return provider


def restore(provider: Provider, snapshot: Snapshot) -> None:
    """Replaces the lab's machines and keys with those of the snapshot, and waits until the cluster works."""
    store = provider.get_store()
    machines = provider.spec.machines
    restoring = provider.state_directory.path / fixed_fields.RESTORING
    restoring.touch()
    (provider.state_directory.path / SAVING).unlink(missing_ok=True)
    provider.tear_down()
    with LabRecord.locked(provider.state_directory) as record:
        fixed_fields.save(provider.spec, record)
    _copy_keys(snapshot.directory / STATE, provider.state_directory.path)
    saved = provider_for(build_spec(snapshot.description.settings), provider.state_directory)
    write_private(
        provider.kubeconfig, move_kubeconfig((snapshot.directory / STATE / KUBECONFIG).read_text(), saved, provider)
    )
    protect_lab(provider.state_directory)
    for machine in machines:
        created.save(provider.directory, machine)
    quiet.on_each(machines, lambda machine: store.restore(machine.name, snapshot.directory))
    restoring.unlink()
    quiet.start_cluster(provider, machines, waits_for_dns=snapshot.description.has_dns)


def move_kubeconfig(text: str, old: Provider, new: Provider) -> str:
    """Returns the administrator's kubeconfig with the name and the published ports of the restored cluster."""
    ports = {str(port): new.get_api_ports()[master] for master, port in old.get_api_ports().items()}
    if old.spec.name == new.spec.name and old.get_api_ports() == new.get_api_ports():
        return text

    def rename(name: str) -> str:
        user, at, cluster = name.rpartition("@")
        return f"{user}{at}{new.spec.name}{cluster.removeprefix(old.spec.name)}"

    config = yaml_limits.load(text)
    for entry in config["clusters"]:
        host, _, port = entry["cluster"]["server"].rpartition(":")
        entry["name"] = rename(entry["name"])
        entry["cluster"]["server"] = f"{host}:{ports.get(port, port)}"
    for entry in config["contexts"]:
        entry["name"] = rename(entry["name"])
        entry["context"]["cluster"] = rename(entry["context"]["cluster"])
    config["current-context"] = rename(config["current-context"])
    return yaml.safe_dump(config, sort_keys=False)


def _copy_keys(source: Path, target: Path) -> None:
    for name in KEY_DIRECTORIES:
        if (target / name).is_symlink():
            (target / name).unlink()
        shutil.rmtree(target / name, ignore_errors=True)
        shutil.copytree(source / name, target / name)
    for file in target.glob(KEY_NOTES):
        file.unlink()
    for file in source.glob(KEY_NOTES):
        shutil.copy(file, target)


def _find_store(catalog: Catalog, settings: Mapping[str, Any]) -> MachineStore:
    return provider_for(build_spec(settings), StateDirectory.find(catalog.directory.name)).get_store()


def export(catalog: Catalog, name: str, file: Path) -> None:
    with locked(catalog):
        snapshot = catalog.get(name)
        store = _find_store(catalog, snapshot.description.settings)
        store.check(snapshot.directory)
        archive.write(file, snapshot, store.export_parts(snapshot.directory))


def import_file(provider: Provider, catalog: Catalog, file: Path, description: Description) -> str:
    """Adds an exported snapshot to the catalog, unless it has a usable copy. Returns the snapshot's name there.

    The name gets a suffix if another snapshot has it.
    """
    store = provider.get_store()
    with _changing(catalog):
        known = catalog.list_snapshots()
        name = f"{description.name[:54]}-{description.uid[:8]}" if description.name in known else description.name
        for known_name, snapshot in known.items():
            if snapshot.description.uid == description.uid:
                try:
                    store.check(snapshot.directory)
                except ProvisioningError:
                    name = known_name  # the file replaces it
                else:
                    return known_name
        snapshot = catalog.begin(description)
        archive.extract(file, snapshot.directory, partial(store.import_part, snapshot.directory))
        store.check(snapshot.directory)
        catalog.finish(snapshot, name)
    return name


def delete(catalog: Catalog, name: str) -> None:
    with _changing(catalog):
        catalog.forget(name)


@contextmanager
def locked(catalog: Catalog) -> Iterator[None]:
    """Keeps other commands from deleting snapshots. Waits for a command that does."""
    ensure_private_directory(catalog.directory)
    with cache_lock(".snapshots", catalog.directory):
        yield


@contextmanager
def _changing(catalog: Catalog) -> Iterator[None]:
    """Locks the catalog, and afterwards deletes everything in it that has no name."""
    with locked(catalog):
        try:
            yield
        finally:
            for directory in catalog.list_leftovers():
                if (file := directory / DESCRIPTION).exists():
                    settings = parse_description(file.read_bytes(), file).settings
                    _find_store(catalog, settings).delete(directory)
                shutil.rmtree(directory, ignore_errors=True)
