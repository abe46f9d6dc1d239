"""Options that several commands of `kfs` share. `kfs run` needs them, so they use only the standard library."""

import argparse
from pathlib import Path


def add_kubeconfig(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--kubeconfig",
        type=Path,
        help="kubeconfig of the cluster (default: $KUBECONFIG, then the lab's, then ~/.kube/config)",
    )


def add_context(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--context", help="context of the kubeconfig (default: the current one)")
    add_kubeconfig(parser)


def add_namespace(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("-n", "--namespace", help="namespace (default: that of the kubeconfig's context)")
    add_context(parser)


def add_report_formats(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    parser.add_argument("--junit", type=Path, metavar="FILE", help="also write the result as JUnit XML")


def add_root(parser: argparse.ArgumentParser) -> None:
    root = Path("/var/lib/kfs/containers")
    parser.add_argument(
        "--root", type=Path, default=root, help="directory of images and containers (default: %(default)s)"
    )


def parse_port(text: str) -> int:
    if not text.isdigit() or int(text) > 65535:
        raise argparse.ArgumentTypeError(f"{text!r} is not a port")
    return int(text)


def parse_limit(text: str) -> int:
    if text != "-1" and (not text.isdigit() or not int(text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive number, and not -1 for all")
    return int(text)


def drop_separator(words: list[str]) -> list[str]:
    """Returns the arguments for another program without a leading `--`."""
    return words[1:] if words[:1] == ["--"] else words
