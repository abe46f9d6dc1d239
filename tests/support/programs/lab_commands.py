"""The command lines that `make lab` and `make lab-down` run, and others for the lab that LAB_* and KFS_LAB_DIR select."""

import sys

from k8sfromscratch.provisioning.model.cluster_file import LAB_FILE

UP = ("apply",)
DOWN = ("destroy", "--yes", "--if-exists")


def build_lab_command(*words: str) -> list[str]:
    """Returns `kfs cluster WORDS…` for the lab's file."""
    return [sys.executable, "-m", "k8sfromscratch.cli", "cluster", *words, f"--file={LAB_FILE}"]
