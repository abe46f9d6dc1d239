"""`kfs cluster`: creates, changes and removes clusters on machines. A cluster file describes each cluster.

To add a subcommand, add a line to `SUBCOMMANDS`, and a module with `add_arguments(parser)` and `run(arguments)`. At its
top, the module imports only the standard library and `selection`. It imports the rest in `run`, so
that `--help` also works without the packages of the provisioner.
"""

import argparse
import json
import sys
from importlib import import_module
from pathlib import Path

from k8sfromscratch.cli.cluster.selection import (
    FAILED,
    INTERRUPTED,
    INVALID,
    refuse_process,
    require_provisioner,
)
from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.lab.traits import PROVIDERS
from k8sfromscratch.provisioning.errors import LabError, SpecError, describe_os_error

SUBCOMMANDS = {
    "init": ("init", "write a cluster file"),
    "plan": ("plan", "list what `apply` would change, and change nothing"),
    "apply": ("apply", "create the cluster, or change it so that it matches the file"),
    "rollback": ("rollback", "return to the version before the last upgrade"),
    "destroy": ("destroy", "remove the cluster with all its data; own machines remain, without our software"),
    "list": ("listing", "list the clusters of this user, also those of `kfs up --name`"),
    "stop": ("stop", "shut the machines of a lab down, or end the process of `kfs up`; the data remains"),
    "start": ("start", "start a stopped cluster, and wait until it is ready"),
    "snapshot": ("snapshot", "save the machines of a lab, restore them, or export them to a file"),
    "ssh": ("ssh", "open a shell on a machine, or run a command there"),
    "kubeconfig": ("kubeconfig", "print the administrator's kubeconfig, or add its context to yours"),
    "kubectl": ("kubectl", "run kubectl with the cluster's kubeconfig; download kubectl if it is not installed"),
    "rotate": ("rotate", "replace the certificates, the CAs, and the keys of tokens and Secrets"),
    "backup": ("backup", "create, list, fetch and verify encrypted backups"),
    "restore": ("restore", "return the cluster to a backup, on the same or on new machines"),
    "take-over": ("take_over", "get the keys of a running cluster, to manage it from this computer"),
    "support": ("support", "collect states and logs for a bug report, without secrets"),
    "bundle": ("bundle", "write a file with all packages and images, for networks without internet access"),
    "schema": ("schema", "print the JSON schema of the cluster file"),
}
"""For each subcommand, its module in this package and its line in `--help` and in the generated reference."""
FOR_PROCESSES = ("list", "stop", "start", "destroy", "kubeconfig", "kubectl")
"""These subcommands also work with the clusters of `kfs up --name`, for which they do not need the provisioner."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = "Exit codes: 0 success, 1 failure, 2 invalid arguments or file, 3 not confirmed, 130 interrupted."
    subcommands = parser.add_subparsers(required=True, metavar="SUBCOMMAND")
    for name, (module_name, summary) in SUBCOMMANDS.items():
        module = import_module(f"{__package__}.{module_name}")
        subcommand = subcommands.add_parser(name, help=summary, description=f"{summary[0].upper()}{summary[1:]}.")
        module.add_arguments(subcommand)
        subcommand.set_defaults(run_subcommand=module.run, needs_machines=name not in FOR_PROCESSES)


def run(arguments: argparse.Namespace) -> int:
    raise_on_signals()
    try:
        if arguments.needs_machines:
            refuse_process(getattr(arguments, "name", None))
            require_provisioner()
        status: int = arguments.run_subcommand(arguments)
        return status
    except LabError as error:
        status, message = INVALID if isinstance(error, SpecError) else FAILED, str(error)
    except ModuleNotFoundError as error:
        if not error.name or error.name.startswith("k8sfromscratch"):
            raise
        # A provider's library has the provider's name, and so has its extra.
        command = (
            f"{sys.executable} -m pip install 'k8sfromscratch[{error.name if error.name in PROVIDERS else 'lab'}]'"
        )
        status, message = FAILED, f"this command needs the Python package {error.name}. Install it with: {command}"
    except BrokenPipeError:
        raise
    except OSError as error:
        status, message = FAILED, _describe(error)
    except KeyboardInterrupt:
        status, message = INTERRUPTED, "interrupted. Run the command again to continue"
    print(f"kfs: {message}", file=sys.stderr)
    if getattr(arguments, "json", False):
        print(json.dumps({"succeeded": False, "error": message}, indent=2))
    return status


def _describe(error: OSError) -> str:
    """The user chooses files and directories, so each error with a file is the user's to correct."""
    try:
        return describe_os_error(error, Path.cwd())
    except OSError:
        if error.filename is None:
            raise
        return f"{error.filename}: {error.strerror}"
