"""Finds out what this control host is about to deploy, and how that relates to the history. Functions raise StepFailed."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from k8sfromscratch.core.lifecycle.keys import KeySet
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning.cluster.control_host import read_host_record, update_host_record
from k8sfromscratch.provisioning.cluster.deployment import Deployment, once
from k8sfromscratch.provisioning.cluster.key_store import read_record
from k8sfromscratch.provisioning.cluster.own_machines import parse_machines
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.history.decisions.entries import (
    Entry,
    Origin,
    Standing,
    count_deployments,
    explain_outdated,
    find_deployed,
    find_last_complete,
    read_entries,
)
from k8sfromscratch.provisioning.history.decisions.review import Basis
from k8sfromscratch.provisioning.history.git import Checkout, find_checkout
from k8sfromscratch.provisioning.history.input_files import list_input_files
from k8sfromscratch.provisioning.history.inputs import Inputs, derive_key, ensure_local_key, sign
from k8sfromscratch.provisioning.manifests.synchronize import list_sources
from k8sfromscratch.provisioning.model.cluster_file import LAB_FILE, RECORDED_HEADER, ClusterFile
from k8sfromscratch.provisioning.model.state_directory import MACHINES_VARIABLE


@dataclass(frozen=True)
class Workspace:
    inputs: Inputs
    checkout: Checkout | None
    uncommitted: list[str]
    """Versions of files, as `history.git` describes them."""
    is_generated: bool
    """True for an inventory, for its recorded file, and for the copy of a file that no longer exists."""


@contextmanager
def converting_errors() -> Iterator[None]:
    try:
        yield
    except StepFailed:
        raise
    except (ProvisioningError, ApiFailure, OSError) as error:
        raise StepFailed(str(error)) from error


def read_history(keys: KeySet | None) -> list[Entry]:
    return read_record(keys, read_entries)


def find_users_checkout(file: Path) -> Checkout | None:
    """The commits around the lab's own file are those of this project, and say nothing about the user's settings."""
    return None if file.resolve() == LAB_FILE.resolve() else find_checkout(file)


@once
@converting_errors()
def read_workspace(deployment: Deployment) -> Workspace:
    """Reads the files once, so that later changes of them are no part of this deployment's record."""
    data = deployment.data
    named = data.cluster_file or os.environ.get(MACHINES_VARIABLE)  # an inventory can read a cluster file too
    file = ClusterFile.read(Path(named).expanduser()) if named else None
    # The settings of a host already contain those of its own entry.
    settings = parse_machines(file) if file and file.lists_own_machines else deployment.settings
    machines = [machine.name for machine in deployment.machines]
    inputs = Inputs(file.values if file else None, settings, machines, list_sources(deployment))
    path = file.original if file else deployment.inventory_file
    checkout = find_users_checkout(path) if path else None
    uncommitted = []
    if checkout and path:
        # Only the directories show the files that the user has deleted.
        uncommitted = checkout.list_uncommitted([path, *(list_input_files(file) if file else ()), *inputs.list_paths()])
    is_generated = file is None or RECORDED_HEADER in file.text or not file.original.exists()
    return Workspace(inputs, checkout, uncommitted, is_generated)


@converting_errors()
def find_origin(deployment: Deployment, keys: KeySet) -> Origin:
    workspace = read_workspace(deployment)
    key = derive_key(keys)
    return Origin(
        deployment.remember((find_origin, key), lambda: workspace.inputs.compute_digest(key)),
        workspace.checkout.commit if workspace.checkout else "",
        tuple(sign(key, version) for version in workspace.uncommitted),
    )


@converting_errors()
def explain_refusal(deployment: Deployment, keys: KeySet) -> str | None:
    """Returns why this host's files are outdated, or None."""
    deployed = find_deployed(read_history(keys))
    workspace = read_workspace(deployment)
    checkout = workspace.checkout
    commit = deployed.origin.commit if deployed else ""
    # A lab belongs to one computer, and a snapshot can have taken it back.
    if deployed is None or (deployment.data.is_lab and not (checkout and commit)):
        return None
    has_commit = bool(checkout and commit and checkout.contains(commit))
    versions = workspace.uncommitted
    if checkout and has_commit and deployed.origin.uncommitted:
        versions = [*versions, *checkout.list_versions_since(commit)]
    own = Standing(
        find_origin(deployment, keys),
        is_based=deployment.data.is_lab or deployed.origin.inputs in read_host_record(deployment.data).bases,
        has_commit=has_commit,
        versions=frozenset(map(partial(sign, derive_key(keys)), versions)),
        may_lack_git=workspace.is_generated,
    )
    return explain_outdated(deployed, own)


def describe_basis(inputs: Inputs, keys: KeySet | None) -> Basis:
    """Raises ProvisioningError and OSError."""
    entries = read_history(keys)
    digest = inputs.compute_digest(derive_key(keys) if keys else ensure_local_key())
    return Basis(digest, count_deployments(entries), find_last_complete(entries))


def adopt_deployed(deployment: Deployment, keys: KeySet) -> None:
    """After a take-over, remembers that this host's files are the deployed ones, so that the user can change them."""
    if deployed := find_deployed(read_history(keys)):
        try:
            if find_origin(deployment, keys).inputs == deployed.origin.inputs:
                update_host_record(deployment.data, bases=(deployed.origin.inputs,))
            problem = explain_refusal(deployment, keys)
        except StepFailed as error:
            problem = str(error)
        if problem:
            deployment.report.notify(f"`kfs cluster apply` would refuse these files: {problem}")
