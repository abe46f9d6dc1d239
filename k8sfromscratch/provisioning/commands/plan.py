"""`kfs cluster plan`: lists what `apply` would change. It runs `pyinfra --dry`, which writes the plan to a file."""

import argparse
from dataclasses import replace

from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.plan import Plan
from k8sfromscratch.provisioning.runner.managed_cluster import DEPLOY, ManagedCluster


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    machines, is_any_running = cluster.plan_machines(prunes=arguments.prune)
    if arguments.limit:
        plan = _run_dry(cluster, arguments)
    else:
        plan = _run_dry(cluster, arguments) if is_any_running else Plan()
        # The roles also report the machines that wait for a confirmation.
        subjects = {f"machine {change.machine}" for change in machines}
        listed = {replace(change, detail="") for change in machines}
        others = [
            change
            for change in plan.changes
            if change.subject not in subjects and replace(change, detail="") not in listed
        ]
        plan = replace(plan, changes=tuple(dict.fromkeys((*machines, *others))))
    plan = replace(plan, notes=(*cluster.list_warnings(), *plan.notes))
    has_changes = plan.changes and arguments.exit_code
    return selection.report_plan(arguments, plan) or (selection.HAS_CHANGES if has_changes else 0)


def _run_dry(cluster: ManagedCluster, arguments: argparse.Namespace) -> Plan:
    data = {"prune": arguments.prune, **selection.read_consents(arguments)}
    pyinfra = cluster.build_pyinfra(limit=arguments.limit)
    pyinfra = replace(pyinfra, options=[*pyinfra.options, *["--diff"] * arguments.diff])
    return pyinfra.plan([DEPLOY], data | selection.read_bundle(arguments, cluster))
