"""`kfs cluster ssh` and `kubectl`. Both replace this process with another program."""

import argparse
import atexit
import os
import signal
from typing import NoReturn

from k8sfromscratch.command_options import drop_separator
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.runner import failover


def run_ssh(arguments: argparse.Namespace) -> NoReturn:
    """Runs OpenSSH with the address and the key of a machine."""
    cluster = selection.select(arguments, as_applied=True)
    cluster.require_names([arguments.node], cluster.machine_names)
    command = " ".join(drop_separator(arguments.words))
    _execute(cluster.build_ssh_command(arguments.node, command))


def run_kubectl(arguments: argparse.Namespace) -> NoReturn:
    """Runs kubectl as the cluster's administrator, with a master that is ready."""
    cluster = selection.select_any(arguments)
    kubeconfigs = failover.list_kubeconfigs(cluster.require_kubeconfig(), cluster.state_directory)
    command = [str(kubectl.find()), *drop_separator(arguments.words)]
    _execute(command, KUBECONFIG=os.pathsep.join(map(str, kubeconfigs)))


def _execute(command: list[str], **variables: str) -> NoReturn:
    """Replaces this process with a program, which then gets the terminal and all signals."""
    atexit._run_exitfuncs()  # they delete temporary files
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execvpe(command[0], command, os.environ | variables)
