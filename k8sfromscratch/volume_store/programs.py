"""Runs the programs that the volume store needs: those of util-linux, btrfs-progs and systemd."""

import subprocess
from pathlib import Path


def run_program(*argv: str | Path) -> str:
    """Returns the output. Raises OSError with the program's message.

    There is no time limit: a program that waits for a disk cannot be ended.
    """
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace")
    if done.returncode:
        raise OSError(f"{argv[0]}: {' '.join((done.stderr or done.stdout).split())}")
    return done.stdout.strip()
