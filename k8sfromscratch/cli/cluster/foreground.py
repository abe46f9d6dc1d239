"""`kfs cluster ssh` and `kubectl`. Both replace this process with another program."""

import argparse
import atexit
import os
import signal
from typing import NoReturn

from k8sfromscratch.cli.cluster import selection
from k8sfromscratch.provisioning import kubectl


def run_ssh(arguments: argparse.Namespace) -> NoReturn:
    """Runs OpenSSH with the address and the key of a machine."""
    cluster = selection.select(arguments, as_applied=True)
    cluster.require_machine_name(arguments.node)
    command = " ".join(selection.drop_separator(arguments.words))
    _execute(cluster.build_ssh_command(arguments.node, command))


def run_kubectl(arguments: argparse.Namespace) -> NoReturn:
    """Runs kubectl as the cluster's administrator."""
    kubeconfig = selection.select_any(arguments).require_kubeconfig()
    _execute([str(kubectl.find()), *selection.drop_separator(arguments.words)], KUBECONFIG=str(kubeconfig))


def _execute(command: list[str], **variables: str) -> NoReturn:
    """Replaces this process with a program, which then gets the terminal and all signals."""
    atexit._run_exitfuncs()  # they delete temporary files
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execvpe(command[0], command, os.environ | variables)
