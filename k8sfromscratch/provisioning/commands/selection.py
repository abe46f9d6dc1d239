"""Finds the cluster that a subcommand works on, asks the user, and prints results.

-f FILE, or ./cluster.yaml ─┐
                            ├─► ManagedCluster: `runner.lab_cluster.LabCluster` or `own.OwnCluster`
--name NAME ─► its copy ────┘
            └► `processes.ProcessCluster`, for some subcommands
"""

import argparse
import json
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands.environment import require_provisioner
from k8sfromscratch.provisioning.commands.processes import ProcessCluster, find_process
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.state_directory import FILE_NAME as FILE_NAME
from k8sfromscratch.provisioning.model.state_directory import find_default_file as find_default_file

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.plan import Plan
    from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster

# Exit codes. argparse also uses 2, and shells use 130 for Ctrl-C.
FAILED = 1
INVALID = 2
NOT_CONFIRMED = 3
INTERRUPTED = 130
HAS_CHANGES = 4
"""Exit code of `plan --exit-code`."""
CONSENTS = ("discard_volumes", "skip_unreachable", "allow_downgrade", "allow_outdated")


def read_bundle(arguments: argparse.Namespace, cluster: "ManagedCluster") -> dict[str, Any]:
    """Returns the host data for `--bundle`. Raises SpecError."""
    if arguments.bundle is None:
        return {}
    if not cluster.source.lists_own_machines:
        raise SpecError(
            "--bundle needs `provider: ssh`, because a lab downloads the system of its machines",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )
    if not arguments.bundle.is_file():
        raise SpecError(f"--bundle: {arguments.bundle} is not a file", code=Code.INVALID_ARGUMENTS)
    return {"bundle": str(arguments.bundle.absolute())}


def read_consents(arguments: argparse.Namespace) -> dict[str, Any]:
    """Returns the host data for the options with which the user accepts a risk."""
    return {name: True for name in CONSENTS if getattr(arguments, name, False)}


def print_json(value: Any) -> None:
    print(json.dumps(value, indent=2), flush=True)


def print_table(rows: Sequence[Mapping[str, Any]], columns: Sequence[str]) -> None:
    """Does not use rich, because `kfs cluster list` works without the extra `provisioner`."""
    table = [[column.upper() for column in columns], *([str(row[column]) for column in columns] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for line in table:
        print("   ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip())


def report(arguments: argparse.Namespace, message: str, status: int = 0, /, **details: Any) -> int:
    """Prints the details with `--json`, and otherwise the message if the command has succeeded. Returns `status`."""
    if arguments.json:
        print_json({"succeeded": status == 0, **details})
    elif status == 0:
        print(message)
    return status


def report_refusal(arguments: argparse.Namespace, **details: Any) -> int:
    """Prints the result of a command to which the user has not agreed. Returns the exit code."""
    if arguments.json:
        print_json({"succeeded": False, **details})
    else:
        print("Nothing was changed.")
    return NOT_CONFIRMED


def report_plan(arguments: argparse.Namespace, plan: "Plan") -> int:
    """Prints the result of a dry run. Returns the exit code."""
    print(plan.dump_json() if arguments.json else "\n".join(plan.format_lines()))
    return FAILED if plan.problems else 0


def confirm(question: str, arguments: argparse.Namespace, advice: str = "To agree, add --yes.") -> bool:
    """Returns whether the user agrees, by `--yes` or on the terminal. Without both, it prints the advice."""
    if getattr(arguments, "yes", False):
        return True
    if not sys.stdin.isatty():
        print(f"{question}\nThere is no terminal for the answer. {advice}", file=sys.stderr)
        return False
    print(f"{question} [y/N] ", end="", file=sys.stderr, flush=True)
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def run_confirmed(
    question: str, arguments: argparse.Namespace, cluster: "ManagedCluster", run: Callable[[], int]
) -> int:
    """Runs a task of the cluster if the user agrees, and prints its outcome with `--json`. Returns the exit code."""
    if not confirm(question, arguments):
        return report_refusal(arguments, name=cluster.name)
    status = run()
    if arguments.json:
        print_json(cluster.describe_outcome())
    return status


def select_any(arguments: argparse.Namespace) -> "ManagedCluster | ProcessCluster":
    """Returns the cluster of `kfs up` with this name, or the cluster on machines as it exists."""
    return find_process(arguments.name) or select(arguments, as_applied=True)


def select(arguments: argparse.Namespace, *, as_applied: bool = False) -> "ManagedCluster":
    """Returns the cluster of `-f` or `--name`. Raises SpecError if the file is missing or invalid.

    `as_applied` is for commands that only need the existing machines: see `sources.build_applied`.
    """
    from k8sfromscratch.provisioning.commands import sources

    if arguments.name is None:
        source, state_directory = sources.find_by_path(arguments.file, is_existing=as_applied)
    else:
        source, state_directory = sources.find_by_name(arguments.name, is_existing=as_applied)
    if state_directory.is_in_default_place:
        refuse_process(state_directory.path.name)
    require_provisioner()
    if as_applied:
        source = sources.build_applied(source, state_directory)
    else:
        sources.check_provider(source, state_directory)
    if source.lists_own_machines and sources.is_lab_file(arguments.file):
        raise SpecError(
            f"{arguments.file} is the lab's file, but its cluster runs on your own machines, which `make lab-down` would"
            " reset without a question: use another file, which KFS_LAB_FILE does not name",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )
    if source.lists_own_machines:
        from k8sfromscratch.provisioning.commands.own import OwnCluster

        return OwnCluster(source, state_directory)
    from k8sfromscratch.provisioning.runner.lab_cluster import LabCluster

    return LabCluster.from_file(source, state_directory, as_applied=as_applied)


def refuse_process(name: str | None) -> None:
    """Raises SpecError if a cluster of `kfs up` has this name."""
    if find_process(name):
        raise SpecError(
            f"the cluster {name} is a process of `kfs up`, and has no machines: use list, check, stop, start, destroy,"
            f" kubeconfig or kubectl with --name {name}, or choose another name",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )
