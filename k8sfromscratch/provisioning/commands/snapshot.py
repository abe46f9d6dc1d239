"""`kfs cluster snapshot`: saves the machines of a lab, and returns to that state later, also on another host."""

import argparse
import sys
import time
from pathlib import Path

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection, sources
from k8sfromscratch.provisioning.errors import InputUnavailable, ProvisioningError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import SNAPSHOTS_DIR
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.pools import move_counts
from k8sfromscratch.provisioning.providers.snapshots import archive, operations
from k8sfromscratch.provisioning.providers.snapshots.catalog import STATE, Catalog, Snapshot, check_name
from k8sfromscratch.provisioning.providers.snapshots.operations import CLUSTER_FILE, HOST_FIELDS
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.runner.contexts import refresh_contexts
from k8sfromscratch.provisioning.runner.lab_cluster import LabCluster, find_machines


def save(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments, as_applied=True)
    if not isinstance(cluster, LabCluster):
        raise ProvisioningError(
            f"the cluster {cluster.name} runs on your own machines, which kfs cannot copy: `kfs cluster backup` saves"
            " its objects",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )
    if cluster.source.locked:
        raise InputUnavailable(cluster.source.locked)
    check_name(name := arguments.snapshot)
    cluster.provider.get_store()
    provider, _ = find_machines(cluster, ())
    catalog = Catalog(SNAPSHOTS_DIR / cluster.name)
    if name in catalog.list_snapshots() and not selection.confirm(f"Replace the snapshot {name}?", arguments):
        return selection.report_refusal(arguments)
    with provider.state_directory.lock():
        print("Copying the machines. They do not run meanwhile.", file=sys.stderr)
        operations.save(provider, catalog, name)
    return selection.report(arguments, f"The snapshot {name} is saved.", name=cluster.name, snapshot=name)


def restore(arguments: argparse.Namespace) -> int:
    began_s = time.monotonic()
    name = arguments.snapshot
    # A file does not hide a snapshot of the same name, unless its path has a slash.
    is_file = "/" in name or (Path(name).is_file() and not _has_snapshot(arguments, name))
    description = archive.read_description(Path(name)) if is_file else None
    cluster, state_directory, source = _find_cluster(
        arguments, description.settings.get("name", "") if description else ""
    )
    selection.refuse_process(cluster)
    catalog = Catalog(SNAPSHOTS_DIR / cluster)
    # Another file can have the name of an existing cluster, whose keys the restore would replace.
    if any(file and file.lists_own_machines for file in (source, loader.read_copy(state_directory))):
        raise ProvisioningError(
            f"the cluster {cluster} runs on your own machines: choose another name with --name", code=Code.NAME_TAKEN
        )
    saved = description or catalog.get(name).description
    provider = operations.build_target(saved, cluster, state_directory, None if source is None else source.values)
    question = f"Replace the cluster {cluster}, with its keys, objects and volumes, by the snapshot {saved.name}?"
    if provider.names() and not selection.confirm(question, arguments):
        return selection.report_refusal(arguments)
    if description is not None:
        name = operations.import_file(provider, catalog, Path(name), description)
    with provider.state_directory.lock(), operations.locked(catalog):
        snapshot = catalog.get(name)
        provider.get_store().check(snapshot.directory)
        _write_applied_file(snapshot, provider.spec, source, provider.directory)
        operations.restore(provider, snapshot)
    restored = LabCluster.from_file(ClusterFile.read(state_directory.applied_file), state_directory, as_applied=True)
    restored.register()
    refresh_contexts(restored)
    took_s = round(time.monotonic() - began_s, 1)
    message = (
        f"The cluster {cluster} has the state of the snapshot {name} after {took_s} s. Use it with:\n\n"
        f"    kfs cluster kubectl --name {cluster} get pods --all-namespaces\n"
    )
    return selection.report(
        arguments, message, name=cluster, snapshot=name, took_s=took_s, kubeconfig=str(provider.kubeconfig)
    )


def _write_applied_file(
    snapshot: Snapshot, spec: ClusterSpec, source: ClusterFile | None, state_directory: Path
) -> None:
    """Writes the copy of the last applied file: the snapshot's file, with the settings that belong to this host."""
    saved = ClusterFile.read(snapshot.directory / STATE / CLUSTER_FILE, is_copy=True)
    values = move_counts(saved.values)
    values |= {field: getattr(spec, field) for field in (*HOST_FIELDS, "masters", "workers")}
    values |= spec.model_dump(mode="json", include={"pools"}, exclude_defaults=True)
    target = source or ClusterFile(selection.find_default_file())
    target.adopt_secrets(saved).save(state_directory / selection.FILE_NAME, values)


def export(arguments: argparse.Namespace) -> int:
    catalog = _find_catalog(arguments)
    catalog.get(name := arguments.snapshot)
    file: Path = arguments.output
    if file.is_dir() or not file.parent.is_dir():
        raise ProvisioningError(
            f"{file} cannot be written: name a file in an existing directory", code=Code.OUTPUT_PATH_UNUSABLE
        )
    if file.exists() and not selection.confirm(f"Replace {file}?", arguments):
        return selection.report_refusal(arguments)
    operations.export(catalog, name, file)
    size_bytes = file.stat().st_size
    message = f"{file} has {size_bytes >> 20} MB. It contains the cluster's keys and Secrets."
    return selection.report(arguments, message, snapshot=name, file=str(file.absolute()), size_bytes=size_bytes)


def show_list(arguments: argparse.Namespace) -> int:
    catalog = _find_catalog(arguments)
    rows = [
        {
            "name": name,
            "created": snapshot.description.created.isoformat(timespec="seconds"),
            **{field: snapshot.description.settings[field] for field in ("provider", "masters", "workers")},
            "version": snapshot.description.version,
        }
        for name, snapshot in catalog.list_snapshots().items()
    ]
    if arguments.json:
        selection.print_json(rows)
    elif not rows:
        print(f"The cluster {catalog.directory.name} has no snapshots.", file=sys.stderr)
    else:
        selection.print_table(rows, list(rows[0]))
    return 0


def delete(arguments: argparse.Namespace) -> int:
    catalog = _find_catalog(arguments)
    catalog.get(name := arguments.snapshot)
    if not selection.confirm(f"Delete the snapshot {name}?", arguments):
        return selection.report_refusal(arguments)
    operations.delete(catalog, name)
    return selection.report(arguments, f"The snapshot {name} is deleted.", snapshot=name)


def _has_snapshot(arguments: argparse.Namespace, name: str) -> bool:
    cluster, _, _ = _find_cluster(arguments, "unknown")
    return (SNAPSHOTS_DIR / cluster / name).is_symlink()


def _find_cluster(arguments: argparse.Namespace, default: str) -> tuple[str, StateDirectory, ClusterFile | None]:
    """Returns the cluster's name and state directory, and its file if it has one. The cluster need not exist.

    `default` is the name if there is neither a file nor `--name`.
    """
    if not arguments.name and (arguments.file or not default or selection.find_default_file().exists()):
        source, state_directory = sources.find_by_path(arguments.file)
        return loader.read_name(source), state_directory, source
    name = loader.read_name(ClusterFile(Path("--name"), values={"name": arguments.name or default}))
    if name not in sources.list_names():
        return name, StateDirectory.find(name), None
    source, state_directory = sources.find_by_name(name, is_existing=True)
    return name, state_directory, source


def _find_catalog(arguments: argparse.Namespace) -> Catalog:
    name, _, _ = _find_cluster(arguments, "")
    selection.refuse_process(name)
    return Catalog(SNAPSHOTS_DIR / name)
