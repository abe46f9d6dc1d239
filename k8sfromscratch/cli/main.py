"""Parses the command line of `kfs`, and imports and runs only the module of the chosen command.

To add a command, add a line to `COMMANDS`, and a module with two functions:

    add_arguments(parser)   defines the arguments; `command_options` has those that several commands share
    run(arguments)          runs the command, and returns the exit code
"""

import argparse
import os
import signal
import sys
from collections.abc import Collection, Sequence
from importlib import import_module

from k8sfromscratch import KUBERNETES_VERSION, __version__

COMMANDS = {
    "version": ("cli.version", "print the versions"),
    "cluster": ("provisioning.commands", "create, change and remove clusters on machines, from a cluster file"),
    "completion": ("cli.completion", "print the script that completes the commands of kfs in a shell"),
    "status": (
        "provisioning.commands.check.status",
        "name the failures that the API of a cluster shows; exit code 1 if there are any",
    ),
    "why": ("tools.inspection.why", "explain the state of an object in one sentence, with a remedy"),
    "what-if": ("tools.inspection.what_if", "predict on which node a pod would run, without creating it"),
    "history": ("tools.inspection.history", "show earlier versions of an object, with the changes and their authors"),
    "logs": ("tools.inspection.logs", "print the logs of many pods and nodes at once, in the order of their times"),
    "trace": (
        "tools.inspection.trace",
        "run a command, and show the path of its requests through all components with durations",
    ),
    "console": ("tools.console", "open a web console for the cluster in the browser"),
    "up": ("tools.up", "run a cluster in one process, with simulated nodes or with real containers"),
    "connect": (
        "tools.develop.connect",
        "run a local program that can resolve and reach the cluster's Services and pods",
    ),
    "intercept": ("tools.develop.intercept", "send the traffic of a Service to a local program"),
    "image": (
        "provisioning.commands.images",
        "copy container images to the lab and to `kfs up --runtime native`, and list them",
    ),
    "run": ("tools.run", "run a program in a container, without a container daemon; needs root"),
    "envtest": (
        "tools.envtest",
        "write the programs that envtest and kube-api-test start, and print the variables that select them",
    ),
}
"""For each command, its module below `k8sfromscratch` and its line in `kfs --help` and in the generated reference."""

VERSIONS = f"kfs {__version__}, Kubernetes {KUBERNETES_VERSION}"
INTERRUPTED = 130
"""Exit code that shells use for a program that Ctrl-C ended."""


def main(argv: Sequence[str] | None = None) -> int:
    words = sys.argv[1:] if argv is None else argv
    try:
        chosen = [word for word in words if word in COMMANDS][:1]
        arguments = build_parser(chosen).parse_args(words)
        code: int = arguments.run_command(arguments)
        sys.stdout.flush()
        return code
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        # The reader, such as `head`, has enough lines. Python must not write to the pipe at its end.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 128 + signal.SIGPIPE


def build_parser(loaded: Collection[str] = ()) -> argparse.ArgumentParser:
    """Returns a parser that lists all commands. It has the arguments only of those in `loaded`, which it imports."""
    parser = argparse.ArgumentParser(prog="kfs", description="A complete Kubernetes in readable Python.")
    parser.add_argument("--version", action="version", version=VERSIONS)
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    for name, (module_name, summary) in COMMANDS.items():
        command = commands.add_parser(name, help=summary)
        if name in loaded:
            module = import_module(f"k8sfromscratch.{module_name}")
            module.add_arguments(command)
            command.set_defaults(run_command=module.run)
    return parser
