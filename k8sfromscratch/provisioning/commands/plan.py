"""`kfs cluster plan`: lists what `apply` would change. It runs `pyinfra --dry`, which writes the plan to a file.

With `--json`, each change has `machine`, `action`, `subject`, `detail` and `diff`. The exit code is 1 if a machine
cannot be deployed. A plan starts no machine, and creates or renews no key. It works on a temporary copy of the keys,
and it may add files to the cache of this host, because it needs the hashes of the code and the images. A plan needs no
lock, and has a note if a deployment is running.

- A service that crashes again and again can run at the moment of the plan. Its start is then not listed.
- A machine of the lab that does not exist is listed as one change. A stopped one is listed as one change, too. Its
  other changes are unknown until it runs.
- `--diff` shows no line of a file that may contain secrets, such as keys and kubeconfigs. In other files, it hides the
  values of passwords and tokens.
"""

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
