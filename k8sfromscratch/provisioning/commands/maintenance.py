"""`kfs cluster rollback`, `reboot`, `volume move`, `take-over` and `support`. Each runs one of the `tasks`."""

import argparse
from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.provisioning.cluster.control_host import USER_VARIABLE
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.commands.backups.backup import ask_passphrase
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.sections.users import check_user_name

MOVE_VOLUME = "k8sfromscratch.tasks.move_volume"
REBOOT = "k8sfromscratch.tasks.reboot"
ROLLBACK = "k8sfromscratch.tasks.rollback"
SUPPORT = "k8sfromscratch.tasks.support"
TAKE_OVER = "k8sfromscratch.tasks.take_over"


def roll_back(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_kubeconfig()
    question = f"Restart all services of {cluster.name} with their earlier version?"
    return selection.run_confirmed(question, arguments, cluster, lambda: cluster.run_deploy(ROLLBACK))


def reboot(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines(*arguments.nodes)
    options = {"nodes": arguments.nodes, "update": arguments.update}
    if arguments.dry_run:
        return selection.report_plan(arguments, cluster.plan_task(REBOOT, **options))
    names = ", ".join(arguments.nodes or cluster.machine_names)
    verb = "Update and reboot" if arguments.update else "Reboot"
    question = f"{verb} {names}? Their pods restart."
    return selection.run_confirmed(question, arguments, cluster, lambda: cluster.run_task(REBOOT, **options))


def move_volume(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines(*filter(None, [arguments.node]))
    options = {"claim": arguments.claim, "node": arguments.node, "storage_class": arguments.storage_class}
    if arguments.dry_run:
        return selection.report_plan(arguments, cluster.plan_task(MOVE_VOLUME, **options))
    target = f"the class {arguments.storage_class}" if arguments.storage_class else arguments.node or "another node"
    question = f"Move the volume of {arguments.claim} to {target}? Its pods restart."
    return selection.run_confirmed(question, arguments, cluster, lambda: cluster.run_on_running(MOVE_VOLUME, **options))


def take_over(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    if arguments.backup:
        cluster.variables |= ask_passphrase(arguments.backup)
    if arguments.user is not None:
        try:
            cluster.variables[USER_VARIABLE] = check_user_name(arguments.user)
        except ValueError as error:
            raise SpecError(f"--user: {error}", code=Code.INVALID_ARGUMENTS) from error
    status = cluster.run_on_running(TAKE_OVER, backup=arguments.backup or "", identity=arguments.identity)
    if status == 0 and not cluster.state_directory.applied_file.exists():
        cluster.source.save(cluster.state_directory.applied_file)
    return status


def collect_report(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    file = arguments.archive or Path(f"{cluster.name}-support-{datetime.now(UTC):%Y%m%dT%H%M%SZ}.tar.gz")
    return cluster.run_on_running(SUPPORT, file=file, logs=cluster.state_directory.logs)
