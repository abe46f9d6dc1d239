"""`kfs cluster rollback`, `reboot`, `volume move`, `take-over` and `support`. Each runs one of the `tasks`."""

import argparse
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.commands.backups.backup import ask_passphrase

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster

MOVE_VOLUME = "k8sfromscratch.tasks.move_volume"
REBOOT = "k8sfromscratch.tasks.reboot"
ROLLBACK = "k8sfromscratch.tasks.rollback"
SUPPORT = "k8sfromscratch.tasks.support"
TAKE_OVER = "k8sfromscratch.tasks.take_over"


def roll_back(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_kubeconfig()
    if not selection.confirm(f"Restart all services of {cluster.name} with their earlier version?", arguments):
        return selection.report_refusal(arguments, name=cluster.name)
    status = cluster.run_deploy(ROLLBACK)
    if arguments.json:
        selection.print_json(cluster.describe_outcome())
    return status


def reboot(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    for name in arguments.nodes:
        cluster.require_machine_name(name)
    if arguments.dry_run:
        return _print_plan(cluster, arguments, REBOOT, nodes=arguments.nodes, update=arguments.update)
    names = ", ".join(arguments.nodes or cluster.machine_names)
    verb = "Update and reboot" if arguments.update else "Reboot"
    if not selection.confirm(f"{verb} {names}, one at a time? Their pods restart.", arguments):
        return selection.report_refusal(arguments, name=cluster.name)
    status = cluster.run_task(REBOOT, nodes=arguments.nodes, update=arguments.update)
    if arguments.json:
        selection.print_json(cluster.describe_outcome())
    return status


def move_volume(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    if arguments.node:
        cluster.require_machine_name(arguments.node)
    if arguments.dry_run:
        return _print_plan(cluster, arguments, MOVE_VOLUME, claim=arguments.claim, node=arguments.node)
    question = f"Move the volume of {arguments.claim} to {arguments.node or 'another node'}? Its pods restart."
    if not selection.confirm(question, arguments):
        return selection.report_refusal(arguments, name=cluster.name)
    status = cluster.run_on_running(MOVE_VOLUME, claim=arguments.claim, node=arguments.node)
    if arguments.json:
        selection.print_json(cluster.describe_outcome())
    return status


def _print_plan(cluster: "ManagedCluster", options: argparse.Namespace, task: str, /, **arguments: Any) -> int:
    plan = cluster.plan_task(task, **arguments)
    print(plan.dump_json() if options.json else "\n".join(plan.format_lines()))
    return selection.FAILED if plan.problems else 0


def take_over(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    if arguments.backup:
        cluster.variables |= ask_passphrase(arguments.backup)
    status = cluster.run_on_running(TAKE_OVER, backup=arguments.backup or "", identity=arguments.identity)
    if status == 0 and not cluster.state_directory.applied_file.exists():
        cluster.source.save(cluster.state_directory.applied_file)
    return status


def collect_report(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    file = arguments.archive or Path(f"{cluster.name}-support-{datetime.now(UTC):%Y%m%dT%H%M%SZ}.tar.gz")
    return cluster.run_on_running(SUPPORT, file=file, logs=cluster.state_directory.logs)
