"""The command `kfs envtest`: writes the programs that test suites of operators start."""

import argparse
import shlex
import sys
from pathlib import Path

from k8sfromscratch.embedded.envtest import binaries


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--dir", type=Path, help="folder to write to, in setup-envtest's layout (default: in the user's data directory)"
    )
    parser.add_argument(
        "--complete",
        action="store_true",
        help="kube-apiserver also runs the controllers, the scheduler and a simulated node",
    )


def run(arguments: argparse.Namespace) -> int:
    store = arguments.dir or binaries.default_store(complete=arguments.complete)
    try:
        folder = binaries.write_binaries(store, complete=arguments.complete)
    except OSError as error:
        print(f"kfs: cannot write to {store}: {error.strerror or error}", file=sys.stderr)
        return 1
    if not (folder / "kubectl").exists():
        print("kfs: kubectl is not installed; only envtest suites that do not call it can run", file=sys.stderr)
    for name, value in binaries.environment(store, folder).items():
        print(f"export {name}={shlex.quote(value)}")
    return 0
