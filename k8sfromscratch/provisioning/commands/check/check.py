"""`kfs cluster check`: the diagnosis of a cluster with its machines, which `tasks.check` reads.

A cluster of `kfs up` has no machines, and gets the diagnosis of `kfs status`.
"""

import argparse
import json
from typing import TYPE_CHECKING

from k8sfromscratch.client.kubeconfig import KubeconfigError
from k8sfromscratch.provisioning.check.decisions.machines import judge_machines
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.commands.check import report
from k8sfromscratch.provisioning.commands.check.api_reader import diagnose_kubeconfig
from k8sfromscratch.provisioning.commands.processes import find_process
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.decisions.findings import TOPICS, Diagnosis, Finding
from k8sfromscratch.provisioning.model.decisions.observations import Observed
from k8sfromscratch.provisioning.model.state_directory import KEEPS_STOPPED

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster

CHECK = "k8sfromscratch.tasks.check"


def run(arguments: argparse.Namespace) -> int:
    if process := find_process(arguments.name):
        _check_test_alert(arguments, has_alerts=False)
        if not process.is_running():
            raise ProvisioningError(
                f"the cluster {process.name} is stopped: run `kfs cluster start --name {process.name}`",
                code=Code.NOT_DEPLOYED,
            )
        try:
            _, diagnosis = diagnose_kubeconfig([process.require_kubeconfig()])
        except KubeconfigError as error:
            raise ProvisioningError(str(error)) from error
        return report.show(process.name, diagnosis, arguments)
    cluster = selection.select(arguments)
    _check_test_alert(arguments, has_alerts=cluster.spec.alerts is not None)
    cluster.require_machines()
    return report.show(cluster.name, _diagnose_machines(cluster, arguments.test_alert), arguments)


def _check_test_alert(arguments: argparse.Namespace, *, has_alerts: bool) -> None:
    if arguments.test_alert and not has_alerts:
        raise SpecError(
            "--test-alert: the cluster has no receiver: set `alerts` in a cluster file, and run `kfs cluster apply`",
            code=Code.INVALID_ARGUMENTS,
        )


def _diagnose_machines(cluster: "ManagedCluster", test_alert: bool) -> Diagnosis:
    # Imported here, because a process needs none of the provisioner's packages.
    from k8sfromscratch.provisioning.runner.run import NoMachine, build_call

    try:
        text = cluster.build_pyinfra().read_report(
            lambda file: (build_call(CHECK, {"file": file, "test_alert": test_alert}), {KEEPS_STOPPED: True})
        )
    except NoMachine as error:  # pyinfra runs no deploy then
        masters = cluster.spec.masters if isinstance(cluster.spec.masters, int) else len(cluster.spec.masters)
        machines = [
            Observed(name, "", number < masters, None, error.reasons.get(name, ""), is_reached=False)
            for number, name in enumerate(cluster.machine_names)
        ]
        return Diagnosis(tuple(judge_machines(machines)), dict.fromkeys(TOPICS, "no machine responds"))
    found = json.loads(text)
    return Diagnosis(tuple(Finding(**fields) for fields in found["findings"]), found["skipped"], found["notes"])
