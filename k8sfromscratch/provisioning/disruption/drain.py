"""Drains nodes through a master's apiserver. Procedures use `Disruption`, which adds the waits. All functions raise StepFailed."""

from collections.abc import Sequence

from k8sfromscratch.api.objects import Object
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.local_volumes import LocalVolume, list_returning

DRAIN_TIMEOUT_S = 300
"""For each node, because the pods of one controller leave in turn. It is ten times the default grace period of a pod."""


def refuse_unmanaged_pods(master: MasterRemote, *names: str) -> None:
    """Fails if a drain would lose pods permanently, as `kubectl drain` does without `--force`."""
    if len(names) > 1 and not master.list_unmanaged_pods(*names):
        return
    for name in names:
        if pods := master.list_unmanaged_pods(name):
            raise StepFailed(
                f"{name} must be drained, and no controller would replace its pods {', '.join(pods)}: delete them when"
                " they may end, and run the command again",
                code=Code.UNMANAGED_PODS,
            )


def refuse_returning_pods(users: Sequence[Object]) -> None:
    """Fails if an eviction would not free the volumes of these pods."""
    if pods := list_returning(users):
        raise StepFailed(
            f"the pods {', '.join(pods)} tolerate a cordon, so they would use their volume again at once: stop their"
            " workload for the move",
            code=Code.VOLUME_IN_USE,
        )


def drain(master: MasterRemote, *names: str, only: Sequence[str] | None = None) -> None:
    """Cordons the nodes and evicts their pods, except those of DaemonSets and static pods. Respects disruption budgets.
    Nodes that are not ready keep their pods. If pods remain, the nodes are uncordoned again.
    `only` limits the eviction to the pods with these keys.
    """
    try:
        master.drain(names, DRAIN_TIMEOUT_S * len(names), only)
    except StepFailed as error:
        raise StepFailed(
            f"{', '.join(names)} cannot be drained: {error}\nMake room for these pods on other nodes, change their"
            " disruption budgets or delete them, then run the command again",
            code=Code.DRAIN_FAILED,
        ) from error


def cordon(master: MasterRemote, *names: str) -> None:
    if names:
        drain(master, *names, only=[])


def require_unused(remote: Remote, volumes: Sequence[LocalVolume]) -> None:
    for volume in volumes:
        if remote.is_volume_used(volume.name):
            raise StepFailed(
                f"a pod still uses the {volume} after its eviction from {volume.node}. It may belong to a DaemonSet, or"
                " tolerate a cordon: stop this workload",
                code=Code.VOLUME_IN_USE,
            )
