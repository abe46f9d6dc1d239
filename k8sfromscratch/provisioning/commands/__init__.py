"""`kfs cluster`: creates, changes and removes clusters on machines. A cluster file describes each cluster.

`subcommands` lists the subcommands with their arguments. This module runs the chosen one, and reports its errors.
"""

import argparse
import atexit
import gc
import json
import sys
from pathlib import Path

from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.provisioning.commands.environment import describe_missing_package, require_provisioner
from k8sfromscratch.provisioning.commands.selection import (
    FAILED,
    INTERRUPTED,
    INVALID,
    refuse_process,
)
from k8sfromscratch.provisioning.commands.subcommands import add_arguments as add_arguments
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError, describe_os_error
from k8sfromscratch.provisioning.orphans import end_with_parent


def run(arguments: argparse.Namespace) -> int:
    raise_on_signals()
    end_with_parent()
    atexit.register(gc.freeze)  # the last search for garbage would take a sixth of a short command's time
    try:
        if arguments.needs_machines:
            refuse_process(getattr(arguments, "name", None))
            require_provisioner()
        status: int = arguments.run_subcommand(arguments)
        return status
    except ProvisioningError as error:
        status = INVALID if isinstance(error, SpecError) else FAILED
        message = str(error)
    except ModuleNotFoundError as error:
        if not error.name or error.name.startswith("k8sfromscratch"):
            raise
        status = FAILED
        message = describe_missing_package(error.name)
    except BrokenPipeError:
        raise
    except OSError as error:
        status = FAILED
        message = _describe(error)
    except KeyboardInterrupt:
        status = INTERRUPTED
        message = "interrupted. Run the command again to continue"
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
