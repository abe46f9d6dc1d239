"""Commands that answer questions about a cluster and change nothing: `kfs why`, `kfs what-if`, `kfs history`,
`kfs logs`, `kfs trace`. The last one runs another command, which can change something.

    arguments ──► run ──► one module for each command ──► text on the standard output

This module defines the arguments and turns errors into one line. It imports the other modules only for their command,
so that `kfs` starts fast.
"""

import argparse
import sys
from pathlib import Path

COMMANDS = ("why", "what-if", "history", "logs", "trace")


def add_parsers(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    why = commands.add_parser("why", help="explain the state of an object in one sentence, with a remedy")
    why.add_argument("target", metavar="TYPE/NAME", help="the object, such as pod/web-0, service/web or pvc/data")
    _add_access(why)
    what_if = commands.add_parser("what-if", help="predict on which node a pod would run, without creating it")
    what_if.add_argument(
        "-f", "--filename", required=True, metavar="FILE", help="manifest of pods or workloads, or - for standard input"
    )
    _add_access(what_if)
    history = commands.add_parser(
        "history", help="show earlier versions of an object, with the changes and their authors"
    )
    history.add_argument("target", metavar="TYPE/NAME", help="the object, such as deployment/web; it may be deleted")
    history.add_argument("--limit", type=_parse_limit, default=20, help="number of changes (default: %(default)s)")
    _add_access(history)
    _add_logs(commands)
    trace = commands.add_parser(
        "trace", help="run a command, and show the path of its requests through all components with durations"
    )
    trace.add_argument(
        "words",
        nargs=argparse.REMAINDER,
        metavar="COMMAND",
        help="the command with its arguments, such as kubectl apply -f web.yaml. The options of kfs come before it.",
    )
    trace.add_argument(
        "--timeout",
        type=float,
        default=60.0,
        help="seconds to wait after the command until its objects have finished (default: %(default)g)",
    )
    trace.add_argument("--output", type=Path, metavar="FILE", help="write the spans in OpenTelemetry's JSON format")
    trace.add_argument(
        "--otlp",
        default="",
        metavar="ENDPOINT",
        help="send the spans to an OpenTelemetry collector, such as localhost:4318",
    )
    _add_access(trace)


def _add_logs(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    logs = commands.add_parser(
        "logs", help="print the logs of many pods and nodes at once, in the order of their times"
    )
    logs.add_argument(
        "targets",
        nargs="*",
        metavar="POD|TYPE/NAME",
        help="a pod, or a workload or Service with its pods (default: all pods of the namespace)",
    )
    logs.add_argument("-l", "--selector", default="", help="labels of the pods, such as app=web")
    logs.add_argument("-A", "--all-namespaces", action="store_true", help="select pods of all namespaces")
    logs.add_argument("-c", "--container", help="name of the containers (default: all)")
    logs.add_argument(
        "--node",
        action="append",
        default=[],
        metavar="NAME",
        help="print journals of this node, or of all nodes with `all`; can be repeated",
    )
    logs.add_argument(
        "--unit",
        action="append",
        help="service whose journal is printed; can be repeated (default: kubelet,containerd)",
    )
    logs.add_argument("-f", "--follow", action="store_true", help="print new lines too, also of new pods, until Ctrl-C")
    logs.add_argument("--since", default="", help="print lines after this time: 5m, or 2026-01-31T12:00:00Z")
    logs.add_argument(
        "--tail",
        type=_parse_limit,
        help="last lines of each log, or -1 for all (default: 100, or all with --since or --grep)",
    )
    logs.add_argument(
        "--grep", default="", metavar="REGEX", help="print only matching lines; exit code 1 if there is no such line"
    )
    logs.add_argument("--timestamps", action="store_true", help="print the time of each line")
    _add_access(logs)


def _parse_limit(text: str) -> int:
    if text != "-1" and (not text.isdigit() or not int(text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive number, and not -1 for all lines")
    return int(text)


def _add_access(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("-n", "--namespace", help="namespace (default: that of the kubeconfig's context)")
    parser.add_argument("--context", help="context of the kubeconfig (default: the current one)")
    parser.add_argument(
        "--kubeconfig",
        type=Path,
        help="kubeconfig of the cluster (default: $KUBECONFIG, then the lab's, then ~/.kube/config)",
    )


def run(arguments: argparse.Namespace) -> int:
    """Runs a command and returns its exit code. Prints errors as one line with a remedy."""
    import asyncio

    from k8sfromscratch.api.errors import ApiError
    from k8sfromscratch.cli.inspection.dispatch import ask
    from k8sfromscratch.cli.inspection.errors import InspectionError, describe_error
    from k8sfromscratch.client.transport import TransportError
    from k8sfromscratch.component_base.errors import Fatal
    from k8sfromscratch.component_base.interrupts import raise_on_signals

    raise_on_signals()
    try:
        return asyncio.run(ask(arguments))
    except (ApiError, TransportError, Fatal, InspectionError) as error:
        print(f"kfs: {describe_error(error)}", file=sys.stderr)
        return 1
