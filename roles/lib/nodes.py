"""Changes Node objects from a step of `roles.lib.remote.once`. Each function needs a connected master whose apiserver
runs, and raises StepFailed.
"""

import shlex
from pathlib import Path

from pyinfra.api import Host

from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.remote import StepFailed, run_on

PROGRAM = Path(__file__).with_name("node_program.py").read_text()
DRAIN_TIMEOUT_S = 300
"""Time limit for all nodes together. It is ten times the default grace period of a pod."""


def change_node(master: Host, *words: str, timeout_s: float = 90) -> str:
    """Runs a command of `node_program`, and returns its output."""
    return run_on(master, shlex.join((PYTHON, "-I", "-", *words)), stdin=PROGRAM, timeout_s=timeout_s).stdout


def refuse_unmanaged_pods(master: Host, name: str) -> None:
    """Fails if a drain would lose pods permanently, as `kubectl drain` does without `--force`."""
    if pods := change_node(master, "unmanaged", name).split():
        raise StepFailed(
            f"{name} must be drained, and no controller would replace its pods {', '.join(pods)}: delete them when"
            " they may end, and deploy again"
        )


def drain(master: Host, *names: str) -> None:
    """Cordons the nodes and evicts their pods, except those of DaemonSets and static pods. Respects disruption budgets.
    Nodes that are not ready keep their pods. If pods remain, the nodes are uncordoned again.
    """
    try:
        change_node(master, "drain", str(DRAIN_TIMEOUT_S), *names, timeout_s=DRAIN_TIMEOUT_S + 90)
    except StepFailed as error:
        raise StepFailed(
            f"{', '.join(names)} cannot be drained: {error}\nMake room for these pods on other nodes, change their"
            " disruption budgets or delete them, then run the command again"
        ) from error


def uncordon(master: Host, *names: str) -> None:
    """Lets the nodes accept pods again after `drain`, also that of a killed run. A user's own cordon remains."""
    change_node(master, "uncordon", *names)
