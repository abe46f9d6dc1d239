"""`kfs version`: prints the versions of this project and of the Kubernetes API that it serves."""

import argparse

from k8sfromscratch import KUBERNETES_VERSION, __version__


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """The command has no arguments."""


def run(arguments: argparse.Namespace) -> int:
    print(f"kfs {__version__}, Kubernetes {KUBERNETES_VERSION}")
    return 0
