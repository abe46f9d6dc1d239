"""Runs a command of the lab, and reports its errors without a traceback."""

import sys
from collections.abc import Callable
from pathlib import Path

from k8sfromscratch.provisioning.errors import ProvisioningError, describe_os_error

INTERRUPTED = 130
"""Exit code that shells use for a program that Ctrl-C ended."""


def run_command(command: Callable[[], int], directory: Path) -> int:
    """Returns the exit code. A message names `directory` if an error of this host names no file."""
    try:
        return command()
    except ProvisioningError as error:
        status = 1
        message = str(error)
    except OSError as error:
        status = 1
        message = describe_os_error(error, directory)
    except KeyboardInterrupt:
        status = INTERRUPTED
        message = "interrupted. Run the command again to continue"
    print(f"lab: {message}", file=sys.stderr)
    return status
