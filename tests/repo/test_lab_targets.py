"""`make lab` and `make lab-down` are `kfs cluster` on the lab's file, so they have its questions and rules."""

import shlex
import subprocess

from k8sfromscratch.provisioning.paths import ROOT

WITH_MAKE = "exec env KFS_PARENT_PID=$PPID "
"""Makes the command end with make."""


def read_recipe(*words: str) -> list[str]:
    """Returns the words after `kfs cluster` in the last line of a target of the Makefile."""
    skipped = ["--old-file=lab-tools", "--old-file=.venv/has-provisioner"]
    command = ["make", "--dry-run", "--no-print-directory", *skipped, *words]
    lines = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout.splitlines()
    program, subcommand, *arguments = shlex.split(lines[-1].removeprefix(WITH_MAKE))
    assert (program, subcommand) == (".venv/bin/kfs", "cluster")
    return arguments


def test_make_runs_kfs_cluster_on_the_labs_file() -> None:
    assert read_recipe("lab", "KFS_LAB_FILE=") == ["apply", "--file", "inventories/lab.yaml"]
    assert read_recipe("lab", "PRUNE=yes", "KFS_LAB_FILE=a b") == ["apply", "--file", "a b", "--prune"]
    assert read_recipe("lab-down", "KFS_LAB_FILE=") == [
        "destroy",
        "--file",
        "inventories/lab.yaml",
        "--yes",
        "--if-exists",
    ]
