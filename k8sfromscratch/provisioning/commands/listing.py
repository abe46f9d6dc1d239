"""`kfs cluster list`: the clusters in the state directory, and whether the apiserver of each responds."""

import argparse
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from k8sfromscratch.client.kubeconfig_files import read_kubeconfig
from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.commands import processes, selection, sources
from k8sfromscratch.provisioning.errors import InputUnavailable, ProvisioningError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import loader

CONNECT_TIMEOUT_S = 2
COLUMNS = ("name", "provider", "masters", "workers", "status", "file")


def run(arguments: argparse.Namespace) -> int:
    with ThreadPoolExecutor() as pool:
        clusters = list(pool.map(_describe, sources.list_names()))
    clusters = sorted([*clusters, *map(_describe_process, processes.list_names())], key=lambda row: row["name"])
    if arguments.json:
        selection.print_json(clusters)
    elif not clusters:
        print("There are no clusters. `kfs up --detach` creates one, and so do `kfs cluster init` and `apply`.")
    else:
        selection.print_table(clusters, COLUMNS)
    return 0


def _describe(name: str) -> dict[str, Any]:
    state_directory = StateDirectory.find(name)
    try:
        file = sources.build_applied(ClusterFile.read(state_directory.applied_file), state_directory)
        spec = loader.parse_file(file)
        if isinstance(spec, OwnMachines):
            masters = len(spec.masters)
            workers = len(spec.workers)
            kubeconfigs = list(spec.find_directory().glob("admin.kubeconfig"))
        else:
            masters = spec.masters
            workers = len(spec.machines) - masters
            kubeconfigs = [
                *state_directory.path.glob("admin.kubeconfig"),
                *state_directory.path.glob("*/cluster/admin.kubeconfig"),
            ]
        return {
            "name": name,
            "provider": spec.provider,
            "masters": masters,
            "workers": workers,
            "status": _probe(kubeconfigs[0]) if kubeconfigs else "incomplete",
            "file": str(file.original),
            "kubeconfig": str(kubeconfigs[0]) if kubeconfigs else None,
        }
    except (ProvisioningError, ValueError) as error:
        return _describe_damage(name, error)


def _describe_process(name: str) -> dict[str, Any]:
    try:
        cluster = processes.ProcessCluster(name)
        record = cluster.read_record()
    except ProvisioningError as error:
        return _describe_damage(name, error)
    return {
        "name": name,
        "provider": record.get("runtime", ""),
        "masters": 0,
        "workers": record.get("nodes", 0),
        "status": "running" if cluster.is_running() else "stopped",
        "file": "",
        "kubeconfig": str(cluster.kubeconfig) if cluster.kubeconfig.exists() else None,
    }


def _describe_damage(name: str, error: Exception) -> dict[str, Any]:
    status = "encrypted" if isinstance(error, InputUnavailable) else "damaged"
    return dict.fromkeys(COLUMNS, "") | {"name": name, "status": status, "file": str(error).splitlines()[0]}


def _probe(kubeconfig: Path) -> str:
    """Returns `running` if one of the kubeconfig's servers accepts a connection, otherwise `unreachable`."""
    for entry in read_kubeconfig([kubeconfig])["clusters"]:
        url = urlsplit(entry["cluster"]["server"])
        try:
            socket.create_connection((url.hostname, url.port or 443), CONNECT_TIMEOUT_S).close()
        except OSError:
            continue
        return "running"
    return "unreachable"
