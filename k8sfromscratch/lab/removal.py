"""Removes workers from a running lab without interrupting the applications that run on them.

    deploy the other machines ──► drain the nodes ──► remove the machines ──► delete the nodes
                                  pods are replaced
                                  on other nodes

The record lists a machine in `left` from its removal until its node is deleted, so that the next run can continue an
interrupted one.
"""

import json
from collections.abc import Sequence

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.lab.providers.base import Provider
from k8sfromscratch.lab.record import LabRecord
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.errors import CommandFailed, LabError
from k8sfromscratch.provisioning.shell import attempt, run

DRAIN_TIMEOUT_S = 300
"""Time limit for all nodes together. It is ten times the default grace period of a pod (30 s)."""


def remove_workers(provider: Provider, names: Sequence[str]) -> None:
    """Removes machines that are no longer in the configuration. Raises LabError if a node cannot be drained. Its
    machine then remains.
    """
    drain(provider, [name for name in names if provider.names().get(name)])
    for name in names:
        with LabRecord.locked() as record:
            record.left = sorted({*record.left, name})
        provider.remove(name)
    _delete_nodes(provider)


def drain(provider: Provider, running: Sequence[str]) -> None:
    """Drains the running nodes that are ready. On other nodes, no kubelet would stop the pods."""
    nodes = (
        json.loads(run([*_build_kubectl_argv(provider), "get", "nodes", "--output=json"]))["items"] if running else []
    )
    ready = [node["metadata"]["name"] for node in nodes if is_condition_true(node, "Ready")]
    drained = [name for name in running if name in ready]
    if not drained:
        return
    # Removing the machine deletes emptyDir volumes and pods without a controller in any case.
    options = ["--ignore-daemonsets", "--delete-emptydir-data", "--force", f"--timeout={DRAIN_TIMEOUT_S}s"]
    try:
        run([*_build_kubectl_argv(provider), "drain", *drained, *options], timeout_s=DRAIN_TIMEOUT_S + 60)
    except BaseException as error:
        attempt([*_build_kubectl_argv(provider), "uncordon", *drained])
        if isinstance(error, CommandFailed):
            raise LabError(
                f"{', '.join(drained)} cannot be drained, so the machines remain: {error}\nMove these pods"
                " to other workers or delete them, then run the command again; or restore LAB_WORKERS"
            ) from error
        raise


def _delete_nodes(provider: Provider) -> None:
    """Deletes the nodes of removed machines. Otherwise the cluster would list them as NotReady forever."""
    left = LabRecord.load().left
    configured = {machine.name for machine in provider.spec.machines}
    if gone := [name for name in left if name not in configured]:
        run([*_build_kubectl_argv(provider), "delete", "node", "--ignore-not-found", *gone])
    if left:
        with LabRecord.locked() as record:
            record.left = []


def _build_kubectl_argv(provider: Provider) -> list[str]:
    return [str(kubectl.ensure()), f"--kubeconfig={provider.kubeconfig}"]
