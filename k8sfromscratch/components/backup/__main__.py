"""`python -m k8sfromscratch.components.backup`: makes one backup. Exit codes: 0 stored, 1 failed, 2 wrong flags."""

import sys
from collections.abc import Sequence
from io import TextIOWrapper
from typing import cast

from k8sfromscratch.component_base.clock import SystemClock
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.backup.config import BackupFlags


def main(argv: Sequence[str]) -> int:
    try:
        flags = BackupFlags.parse(argv)
    except FlagError as error:
        print(f"backup: {error}", file=sys.stderr)
        return 2
    # Imported after the flags are parsed, so that `--help` is fast.
    from k8sfromscratch.components.backup.app import ERRORS, back_up

    # The journal must show the progress at once, and an error last: `kfs cluster check` quotes its last line.
    cast("TextIOWrapper", sys.stdout).reconfigure(line_buffering=True)
    try:
        back_up(flags, SystemClock().now)
    except ERRORS as error:
        print(f"backup: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
