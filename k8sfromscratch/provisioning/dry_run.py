"""Detects a run of pyinfra that must change nothing.

pyinfra skips the operations of such a run, but passes the option neither to connectors nor to deploys. Ours start
machines and create keys before the first operation, so they read the command line.
"""

import os
import re
import sys
from collections.abc import Mapping, Sequence
from itertools import takewhile

import pyinfra

ABSENCE = "absence"
"""Host data that the lab's connector sets in a dry run if a machine does not run: `create` or `start`."""
CREATED = "is_created"
"""Host data that the lab's connector sets if this run has created (True) or only started (False) the machine."""


def is_dry_run() -> bool:
    """Returns whether pyinfra will end without running the operations."""
    return pyinfra.is_cli and has_dry_options(sys.argv[1:], os.environ)


def has_dry_options(arguments: Sequence[str], environ: Mapping[str, str]) -> bool:
    """Returns whether pyinfra's command line is that of a dry run. `--json` without `--yes` is one, too."""
    options = set(takewhile(lambda word: word != "--", arguments))
    is_confirmed = any(re.fullmatch(r"--yes|-v*y[vy]*", option) for option in options) or (
        environ.get("PYINFRA_YES", "").strip().lower() in ("1", "true", "t", "yes", "y", "on")
    )
    return bool(options & {"--dry", "--debug-facts", "--debug-operations"}) or (
        "--json" in options and not is_confirmed
    )
