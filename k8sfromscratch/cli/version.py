"""`kfs version`: prints the versions of this project and of the Kubernetes API that it serves."""

import argparse

from k8sfromscratch.cli.main import VERSIONS


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """The command has no arguments."""


def run(arguments: argparse.Namespace) -> int:
    print(VERSIONS)
    return 0
