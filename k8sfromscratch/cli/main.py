"""Command line `kfs`: runs a cluster in one process and shows the state of any cluster.

kfs up [--data-dir D] [--nodes N] [--json] …   runs a cluster until interrupted
kfs status [--kubeconfig K]                    shows a cluster's state; exit code 1 if it needs attention
kfs why TYPE/NAME                              explains the state of an object in one sentence, with a remedy
kfs what-if -f FILE                            predicts on which node a pod would run, without creating it
kfs history TYPE/NAME                          shows earlier versions of an object, with the authors of the changes
kfs logs [POD|TYPE/NAME] [--node NAME] [-f]    prints the logs of many pods and nodes at once
kfs trace COMMAND…                             runs a command and shows its path through all components, with durations
kfs console [--port N]                         opens a web console for a cluster in the browser
kfs image load NAME…                           copies images of Docker, Podman or archives to the lab's machines
kfs image list                                 lists the images of the lab's machines
kfs run IMAGE COMMAND…                         runs a program in a container, without a container daemon
kfs envtest [--dir D] [--complete]             writes etcd and kube-apiserver for test suites of operators
kfs version
"""

import argparse
import os
import signal
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING

from k8sfromscratch import KUBERNETES_VERSION, __version__
from k8sfromscratch.cli import console, envtest, inspection, run, up

if TYPE_CHECKING:
    from k8sfromscratch.cli.status.gather import ClusterStatus


INTERRUPTED = 130
"""Exit code that shells use for a program that Ctrl-C ended."""


def main(argv: Sequence[str] | None = None) -> int:
    arguments = build_parser().parse_args(argv)
    try:
        code = _run(arguments)
        sys.stdout.flush()
        return code
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        # The reader, such as `head`, has enough lines. Python must not write to the pipe at its end.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 128 + signal.SIGPIPE


def _run(arguments: argparse.Namespace) -> int:
    if arguments.command == "version":
        print(f"kfs {__version__}, Kubernetes {KUBERNETES_VERSION}")
        return 0
    if arguments.command in inspection.COMMANDS:
        return inspection.run(arguments)
    commands = {
        "status": _status,
        "up": up.run,
        "console": console.run,
        "image": _image,
        "envtest": envtest.run,
        "run": run.run,
    }
    return commands[arguments.command](arguments)


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="kfs", description="A complete Kubernetes in readable Python.")
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    commands.add_parser("version", help="print the versions")
    status = commands.add_parser("status", help="show the state of a cluster; exit code 1 if something needs attention")
    status.add_argument(
        "--kubeconfig",
        type=Path,
        help="kubeconfig of the cluster (default: $KUBECONFIG, then the lab's, then ~/.kube/config)",
    )
    inspection.add_parsers(commands)
    console.add_parser(commands)
    up_parser = commands.add_parser("up", help="run a cluster in this process, with simulated nodes, until interrupted")
    up_parser.add_argument(
        "--data-dir",
        type=Path,
        help="directory for the cluster's data and kubeconfig (default: data in memory, deleted at the end)",
    )
    up_parser.add_argument(
        "--host", type=_address, default="127.0.0.1", help="address to serve on (default: %(default)s)"
    )
    up_parser.add_argument(
        "--port", type=_port, default=0, help="port to serve on (default: that of the data directory, or a free port)"
    )
    up_parser.add_argument(
        "--nodes", type=_count, help="number of simulated nodes (default: that of the data directory, or 1)"
    )
    up_parser.add_argument(
        "--runtime",
        choices=("simulated", "native"),
        default="simulated",
        help="how pods run: simulated, or as containers of this machine, which needs root (default: %(default)s)",
    )
    run.add_root(up_parser)
    up_parser.add_argument(
        "--scheduler-config", type=Path, help="KubeSchedulerConfiguration file with profiles (default: upstream's)"
    )
    up_parser.add_argument(
        "--token", help="bearer token of the administrator (default: that of the data directory, or a random token)"
    )
    up_parser.add_argument(
        "--authentication-config", default="", help="file with an AuthenticationConfiguration: OIDC issuers of users"
    )
    up_parser.add_argument(
        "--json",
        action="store_true",
        help="when the cluster is ready, print its URL, kubeconfig, token and CA as one line of JSON",
    )
    image = commands.add_parser(
        "image", help="copy container images to the lab and to `kfs up --runtime native`, and list them"
    )
    run.add_root(image)
    actions = image.add_subparsers(dest="action", required=True, metavar="ACTION")
    load = actions.add_parser("load", help="copy images to all nodes; only missing layers are sent")
    load.add_argument(
        "names",
        nargs="+",
        metavar="NAME",
        help="an image of Docker or Podman, an archive (`docker save`, OCI layout), or - for the standard input",
    )
    actions.add_parser("list", help="list the images of all nodes")
    run.add_parser(commands)
    envtest_parser = commands.add_parser(
        "envtest",
        help="write the programs that envtest and kube-api-test start, and print the variables that select them",
    )
    envtest_parser.add_argument(
        "--dir", type=Path, help="folder to write to, in setup-envtest's layout (default: in the user's data directory)"
    )
    envtest_parser.add_argument(
        "--complete",
        action="store_true",
        help="kube-apiserver also runs the controllers, the scheduler and a simulated node",
    )
    return parser


def _image(arguments: argparse.Namespace) -> int:
    try:
        from rich.console import Console

        from k8sfromscratch.cli.image import commands, targets
        from k8sfromscratch.provisioning.errors import LabError
    except ImportError:
        print("kfs: the command `image` needs more packages: install k8sfromscratch[lab]", file=sys.stderr)
        return 2
    try:
        nodes = targets.find_targets(arguments.root)
        if arguments.action == "list":
            return commands.show_list(nodes, Console())
        return commands.load(arguments.names, nodes, Console())
    except LabError as error:
        print(f"kfs: {error}", file=sys.stderr)
        return 1


def _status(arguments: argparse.Namespace) -> int:
    try:
        from rich.console import Console

        from k8sfromscratch.cli.status.view import draw
    except ImportError:
        print("kfs: the command `status` needs the package rich: install k8sfromscratch[lab]", file=sys.stderr)
        return 2
    import asyncio

    from k8sfromscratch.client.kubeconfig import KubeconfigError
    from k8sfromscratch.client.kubeconfig_files import find_kubeconfig

    try:
        status = asyncio.run(_fetch_status([arguments.kubeconfig] if arguments.kubeconfig else find_kubeconfig()))
    except KubeconfigError as error:
        print(f"kfs: {error}", file=sys.stderr)
        return 2
    # Files and pipes have no terminal width.
    draw(status, Console() if sys.stdout.isatty() else Console(width=200))
    return 0 if status.is_healthy else 1


async def _fetch_status(kubeconfig: Sequence[Path]) -> "ClusterStatus":
    from k8sfromscratch.cli.status.gather import observe
    from k8sfromscratch.client import Client
    from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for

    access = load_kubeconfig(kubeconfig)
    certificate = access.cert_data or (Path(access.cert_files.cert_file).read_bytes() if access.cert_files else b"")
    client = Client(transport_for(access))
    try:
        # The provisioner stores the certificates next to the kubeconfig.
        pki = kubeconfig[0].parent / "pki"
        known = pki if (pki / "apiserver-etcd-client.key").exists() else None
        return await observe(client, access.server, datetime.now(UTC), client_certificate=certificate, pki=known)
    finally:
        await client.close()


def _address(text: str) -> str:
    try:
        return str(ip_address(text))
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not an IP address") from None


def _port(text: str) -> int:
    if not text.isdigit() or int(text) > 65535:
        raise argparse.ArgumentTypeError(f"{text!r} is not a port")
    return int(text)


def _count(text: str) -> int:
    if not text.isdigit() or not 0 <= int(text) <= 256:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of nodes from 0 to 256")
    return int(text)
