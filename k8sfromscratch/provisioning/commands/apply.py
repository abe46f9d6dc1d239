"""`kfs cluster apply`: deploys the file. Machines and objects that have left it are removed only after a question.

deploy ─► the roles report removals ─► ask ─► deploy again with `prune`
"""

import argparse
import os
import shlex
from typing import Any

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection, sources
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.state_directory import LAB_VARIABLE
from k8sfromscratch.provisioning.plan import Plan, hide_secrets
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    reviewed = _adopt_plan(cluster, arguments) if arguments.plan else {}
    if not _confirm_file(cluster, arguments):
        if arguments.json:
            selection.print_json({"name": cluster.name, "succeeded": False})
        else:
            print(f"Nothing was changed. `{_build_command(arguments, '--yes')}` agrees, also to removals.")
        return selection.NOT_CONFIRMED
    data: dict[str, Any] = {"prune": arguments.prune or (arguments.yes and not arguments.limit)}
    data["discard_volumes"] = arguments.discard_volumes
    data |= selection.read_consents(arguments) | selection.read_bundle(arguments, cluster) | reviewed
    status = cluster.apply(limit=arguments.limit, shows_timings=arguments.timings, **data)
    first = cluster.outcome
    if status == 0 and first.removals and not data["prune"] and not arguments.limit:
        listed = "".join(f"  {subject}\n" for subject in first.removals)
        question = f"No longer in {cluster.source.path}:\n{listed}Remove them?"
        if selection.confirm(question, arguments, f"To agree, run `{_build_command(arguments, '--prune')}`."):
            # Only an answer on the terminal leads here, and the question has named the volumes.
            data["discard_volumes"] |= any(subject.startswith("volume ") for subject in first.removals)
            data.pop("reviewed_deployment", None)  # the first run may have added one
            status = cluster.apply(limit=(), shows_timings=arguments.timings, **data | {"prune": True})
            cluster.outcome.changes[:0] = first.changes
            cluster.outcome.applied = Plan((*first.applied.changes, *cluster.outcome.applied.changes))
            cluster.outcome.took_s += first.took_s
        else:
            status = selection.NOT_CONFIRMED
    if arguments.json:
        selection.print_json(
            cluster.describe_outcome() | {"succeeded": status == 0, "kubeconfig": str(cluster.kubeconfig)}
        )
    elif status == selection.NOT_CONFIRMED:
        print(f"The other changes are applied. `{_build_command(arguments, '--prune')}` removes the rest.")
    elif status == 0:
        print(cluster.outcome.describe_success(cluster.name, cluster.kubeconfig))
    return status


def _adopt_plan(cluster: ManagedCluster, arguments: argparse.Namespace) -> dict[str, Any]:
    """Checks the saved plan, and adds its options to the arguments. Returns the host data of `verify_plan`."""
    from k8sfromscratch.provisioning.commands.plans import plan_file  # loads slowly

    saved = plan_file.read_plan(arguments.plan)
    scope = saved.scope
    others = [name for name in selection.read_consents(arguments) if name not in scope.consents]
    if arguments.limit and tuple(arguments.limit) != scope.limit:
        others.append("limit")
    if others:
        raise SpecError(
            f"the plan was made without this --{others[0].replace('_', '-')}: omit it, or make a new plan with it",
            code=Code.INVALID_ARGUMENTS,
        )
    vars(arguments).update(scope.consents, limit=list(scope.limit), prune=arguments.prune or scope.prune)
    return plan_file.verify_plan(saved, cluster, selection.read_bundle(arguments, cluster))


def _confirm_file(cluster: ManagedCluster, arguments: argparse.Namespace) -> bool:
    """Asks the user if the cluster was last applied from another file."""
    other = loader.find_other_file(cluster.source, cluster.state_directory)
    return other is None or selection.confirm(
        f"The cluster {cluster.name} was last applied from another file, {other}. A second cluster needs another"
        f" `name`.\nChange the existing cluster so that it matches {cluster.source.path}?",
        arguments,
    )


def _build_command(arguments: argparse.Namespace, option: str) -> str:
    """Returns a command that repeats this run with an option. Without the variables, it would remove other machines."""
    names = (*loader.VARIABLES, loader.FILE_VARIABLE, LAB_VARIABLE)
    variables = "".join(f"{name}={shlex.quote(os.environ[name])} " for name in names if name in os.environ)
    if option == "--prune" and sources.is_lab_file(arguments.file):
        command = "make lab PRUNE=yes"
    elif arguments.name or arguments.file:
        selector = ("--name", arguments.name) if arguments.name else ("-f", str(arguments.file))
        command = f"kfs cluster apply {shlex.join(selector)} {option}"
    else:
        command = f"kfs cluster apply {option}"
    return hide_secrets(variables) + command
