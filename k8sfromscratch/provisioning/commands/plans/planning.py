"""Computes a plan: with a dry run on the machines, or from the record that a job without the keys can read."""

import json
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.history.decisions.review import SETTING, USER, VERSION, Basis, compare_items
from k8sfromscratch.provisioning.history.inputs import Inputs
from k8sfromscratch.provisioning.history.origin import describe_basis, find_users_checkout
from k8sfromscratch.provisioning.history.published import Published, read_published
from k8sfromscratch.provisioning.manifests.steps import list_contents
from k8sfromscratch.provisioning.plan import AFTER_CONFIRMATION, CLUSTER, Change, Plan
from k8sfromscratch.provisioning.runner.managed_cluster import DEPLOY, ManagedCluster
from k8sfromscratch.provisioning.users.decisions.bindings import describe_roles


@dataclass(frozen=True)
class Scope:
    """The options that decide what a deployment does. `consents` are host data such as `discard_volumes`."""

    prune: bool = False
    limit: tuple[str, ...] = ()
    consents: Mapping[str, bool] = field(default_factory=dict)


@dataclass(frozen=True)
class Planned:
    plan: Plan
    basis: Basis | None = None
    items: tuple[str, ...] | None = None
    """Only without the keys: the subjects of all items, changed or not."""


def _read_inputs(cluster: ManagedCluster) -> Inputs:
    return Inputs(cluster.source.values, cluster.spec, cluster.machine_names, cluster.spec.manifests)


def plan_on_machines(
    cluster: ManagedCluster, scope: Scope, bundle: Mapping[str, Any], *, with_diff: bool = False, with_basis: bool
) -> Planned:
    """A plan with problems may have no basis."""
    machines, is_any_running = cluster.plan_machines(prunes=scope.prune)
    plan = Plan()
    basis = None
    if scope.limit or is_any_running:
        pyinfra = cluster.build_pyinfra(limit=scope.limit)
        pyinfra = replace(pyinfra, options=[*pyinfra.options, *["--diff"] * with_diff])
        with tempfile.TemporaryDirectory(prefix="kfs-plan-") as directory:
            file = Path(directory, "basis.json")
            data = {"prune": scope.prune, **scope.consents, **bundle, **({"basis_file": file} if with_basis else {})}
            plan = pyinfra.plan([DEPLOY], data)
            basis = Basis(**json.loads(file.read_text())) if file.exists() else None
    elif cluster.spec.manifests:
        list_contents(None, cluster.spec.manifests)
        plan = Plan(notes=("No machine runs, so the plan does not list the objects of `manifests`",))
    if with_basis and basis is None and not plan.problems:  # no machine of the lab runs
        basis = describe_basis(_read_inputs(cluster), read_key_set(cluster.directory / "pki"))
    if not scope.limit:
        # The roles also report the machines that wait for a confirmation.
        subjects = {f"machine {change.machine}" for change in machines}
        listed = {replace(change, detail="") for change in machines}
        others = [
            change
            for change in plan.changes
            if change.subject not in subjects and replace(change, detail="") not in listed
        ]
        plan = replace(plan, changes=tuple(dict.fromkeys((*machines, *others))))
    return Planned(replace(plan, notes=(*cluster.list_warnings(), *plan.notes)), basis)


def plan_from_record(cluster: ManagedCluster, scope: Scope, kubeconfig: Path) -> Planned:
    """Needs neither SSH nor the cluster's keys."""
    api = _open_api(kubeconfig)
    inputs = _read_inputs(cluster)
    try:
        record = _read_record(api, cluster.name, kubeconfig)
        items = inputs.compute_item_digests(record.key, api)
    except ApiFailure as error:
        raise ProvisioningError(
            f"the cluster does not accept {kubeconfig} ({error}): give its user the role `plan` in `users`, and get a"
            " new file with `kfs cluster kubeconfig --user`",
            code=Code.KUBECONFIG_UNUSABLE,
        ) from error
    except OSError as error:
        if error.filename:
            raise
        raise ProvisioningError(
            f"the apiserver of {kubeconfig} cannot be used: {error}", code=Code.NO_APISERVER
        ) from error
    changes = [_describe(cluster, scope, action, subject) for action, subject in compare_items(record.items, items)]
    problems = []
    checkout = find_users_checkout(cluster.source.original)
    if record.commit and checkout and not checkout.contains(record.commit) and "allow_outdated" not in scope.consents:
        problem = f"this checkout does not contain the commit {record.commit[:12]} of {record.description}"
        problems.append(Code.OUTDATED_FILE.mark(f"{problem}: merge it; a shallow clone needs `git fetch --unshallow`"))
    note = f"This plan compares the files with {record.description}. It has read neither machines nor objects"
    basis = Basis(inputs.compute_digest(record.key), record.number, record.number)
    return Planned(Plan(tuple(changes), tuple(problems), (note,)), basis, tuple(sorted({*record.items, *items})))


def _open_api(kubeconfig: Path) -> Api:
    try:
        return Api(kubeconfig)
    except (yaml.YAMLError, ValueError, LookupError, TypeError, OSError) as error:
        if isinstance(error, OSError) and error.filename:
            raise
        # The parser's message could quote the key.
        raise SpecError(
            f"--kubeconfig: {kubeconfig} is not the output of `kfs cluster kubeconfig --user`",
            code=Code.KUBECONFIG_UNUSABLE,
        ) from None


def _read_record(api: Api, name: str, kubeconfig: Path) -> Published:
    record = read_published(api)
    if record is None:
        raise ProvisioningError(
            "the cluster has no record for plans: give a user the role `plan`, and run `kfs cluster apply` to its end",
            code=Code.NOT_DEPLOYED,
        )
    if record.cluster != name:
        raise SpecError(
            f"{kubeconfig} belongs to the cluster {record.cluster}, and the file to {name}", code=Code.OTHER_CLUSTER
        )
    return record


def _describe(cluster: ManagedCluster, scope: Scope, action: str, subject: str) -> Change:
    if subject.startswith(USER):
        roles = describe_roles(cluster.spec.users, subject.removeprefix(USER))
        return Change(CLUSTER, action, subject, roles or "its certificates are revoked")
    waits = action == "delete" and not scope.prune and not subject.startswith((SETTING, VERSION))
    return Change(CLUSTER, action, subject, AFTER_CONFIRMATION if waits else "")
