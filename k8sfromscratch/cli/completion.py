"""`kfs completion`: prints the script that completes the commands and options of `kfs` in a shell."""

import argparse
import sys


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("shell", choices=("bash", "zsh", "fish", "tcsh"), help="the shell that reads the script")


def run(arguments: argparse.Namespace) -> int:
    try:
        import shtab
    except ImportError:
        print("kfs: the command `completion` needs more packages: install k8sfromscratch[provisioner]", file=sys.stderr)
        return 2
    from k8sfromscratch.cli.main import COMMANDS, build_parser

    print(shtab.complete(build_parser(COMMANDS), arguments.shell))
    return 0
