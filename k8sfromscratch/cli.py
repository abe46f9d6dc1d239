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
import gc
import json
import os
import shlex
import signal
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING

from k8sfromscratch import KUBERNETES_VERSION, __version__, console, inspection
from k8sfromscratch.container import command as container_command

if TYPE_CHECKING:
    from k8sfromscratch.status.gather import ClusterStatus

STARTED = time.monotonic()
"""Approximate start time of the process."""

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
        "up": _up,
        "console": console.run,
        "image": _image,
        "envtest": _envtest,
        "run": container_command.run,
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
    up = commands.add_parser("up", help="run a cluster in this process, with simulated nodes, until interrupted")
    up.add_argument(
        "--data-dir",
        type=Path,
        help="directory for the cluster's data and kubeconfig (default: data in memory, deleted at the end)",
    )
    up.add_argument("--host", type=_address, default="127.0.0.1", help="address to serve on (default: %(default)s)")
    up.add_argument(
        "--port", type=_port, default=0, help="port to serve on (default: that of the data directory, or a free port)"
    )
    up.add_argument(
        "--nodes", type=_count, help="number of simulated nodes (default: that of the data directory, or 1)"
    )
    up.add_argument(
        "--runtime",
        choices=("simulated", "native"),
        default="simulated",
        help="how pods run: simulated, or as containers of this machine, which needs root (default: %(default)s)",
    )
    container_command.add_root(up)
    up.add_argument(
        "--scheduler-config", type=Path, help="KubeSchedulerConfiguration file with profiles (default: upstream's)"
    )
    up.add_argument(
        "--token", help="bearer token of the administrator (default: that of the data directory, or a random token)"
    )
    up.add_argument(
        "--authentication-config", default="", help="file with an AuthenticationConfiguration: OIDC issuers of users"
    )
    up.add_argument(
        "--json",
        action="store_true",
        help="when the cluster is ready, print its URL, kubeconfig, token and CA as one line of JSON",
    )
    image = commands.add_parser(
        "image", help="copy container images to the lab and to `kfs up --runtime native`, and list them"
    )
    container_command.add_root(image)
    actions = image.add_subparsers(dest="action", required=True, metavar="ACTION")
    load = actions.add_parser("load", help="copy images to all nodes; only missing layers are sent")
    load.add_argument(
        "names",
        nargs="+",
        metavar="NAME",
        help="an image of Docker or Podman, an archive (`docker save`, OCI layout), or - for the standard input",
    )
    actions.add_parser("list", help="list the images of all nodes")
    container_command.add_parser(commands)
    envtest = commands.add_parser(
        "envtest",
        help="write the programs that envtest and kube-api-test start, and print the variables that select them",
    )
    envtest.add_argument(
        "--dir", type=Path, help="folder to write to, in setup-envtest's layout (default: in the user's data directory)"
    )
    envtest.add_argument(
        "--complete",
        action="store_true",
        help="kube-apiserver also runs the controllers, the scheduler and a simulated node",
    )
    return parser


def _image(arguments: argparse.Namespace) -> int:
    try:
        from rich.console import Console

        from k8sfromscratch.lab import image_commands, image_targets
        from k8sfromscratch.lab.errors import LabError
    except ImportError:
        print("kfs: the command `image` needs more packages: install k8sfromscratch[lab]", file=sys.stderr)
        return 2
    try:
        nodes = image_targets.find_targets(arguments.root)
        if arguments.action == "list":
            return image_commands.show_list(nodes, Console())
        return image_commands.load(arguments.names, nodes, Console())
    except LabError as error:
        print(f"kfs: {error}", file=sys.stderr)
        return 1


def _envtest(arguments: argparse.Namespace) -> int:
    from k8sfromscratch.envtest import binaries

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


def _status(arguments: argparse.Namespace) -> int:
    try:
        from rich.console import Console

        from k8sfromscratch.status.view import draw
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
    from k8sfromscratch.client import Client
    from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
    from k8sfromscratch.status.gather import observe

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


def _up(arguments: argparse.Namespace) -> int:
    if arguments.runtime == "native" and (arguments.host != "127.0.0.1" or arguments.nodes not in (None, 1)):
        print("kfs: --runtime=native has one node and its own address: remove --nodes and --host", file=sys.stderr)
        return 2
    gc.disable()  # until the cluster is ready, because nearly all objects of the start remain
    import asyncio

    import uvloop

    from k8sfromscratch.process import logs
    from k8sfromscratch.process.errors import StartError
    from k8sfromscratch.process.temporary_folder import temporary_folder

    logs.setup("WARNING")
    with ExitStack() as stack:
        folder = arguments.data_dir or stack.enter_context(temporary_folder())
        try:
            with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
                runner.run(_serve(arguments, folder))
        except OSError as error:
            where = f": {error.filename}" if error.filename else ""
            print(f"kfs: the cluster cannot start: {error.strerror or error}{where}", file=sys.stderr)
            return 1
        except Exception as error:
            start_error, storage_error = find_error(error, StartError), find_storage_error(error)
            if start_error is None and storage_error is None:
                raise
            message = start_error or f"the cluster's storage failed: {storage_error}"
            print(f"kfs: {message}", file=sys.stderr)
            return 1
    return 0


def find_storage_error(error: Exception) -> Exception | None:
    """Returns the storage error if the exception contains nothing else, or None."""
    from k8sfromscratch.storage.frames import WalError
    from k8sfromscratch.storage.interface import StorageError

    return find_error(error, WalError, StorageError)


def find_error(error: Exception, *kinds: type[Exception]) -> Exception | None:
    """Returns the first error of an exception group if all are of the given kinds, or None."""
    if isinstance(error, ExceptionGroup):
        found = [find_error(each, *kinds) for each in error.exceptions]
        return found[0] if all(found) else None
    return error if isinstance(error, kinds) else None


async def _serve(arguments: argparse.Namespace, folder: Path) -> None:
    import asyncio
    import secrets

    from k8sfromscratch.embedded import Settings, cluster
    from k8sfromscratch.embedded.clock import AdjustableClock
    from k8sfromscratch.embedded.keys import read_previous_access
    from k8sfromscratch.embedded.late_imports import import_late_modules
    from k8sfromscratch.embedded.node_count import read_node_count, write_node_count
    from k8sfromscratch.process import watchdog
    from k8sfromscratch.process.clock import Env

    scheduler = None
    if arguments.scheduler_config is not None:
        from k8sfromscratch.components.scheduler.configuration_file import build_options, read_file

        scheduler = build_options(read_file(arguments.scheduler_config))
    stop = asyncio.Event()
    watchdog.watch_event_loop("kfs", lambda which: stop.set())
    previous = read_previous_access(folder) if arguments.data_dir else None
    token = arguments.token or (previous.token if previous else "") or secrets.token_urlsafe(24)
    nodes = arguments.nodes if arguments.nodes is not None else read_node_count(folder)
    settings = Settings(
        folder.resolve(),
        token,
        arguments.data_dir is not None,
        arguments.host,
        arguments.port,
        nodes,
        containers=arguments.root if arguments.runtime == "native" else None,
        scheduler=scheduler,
        authentication_config=arguments.authentication_config,
    )
    async with cluster(settings, Env(AdjustableClock())) as running:
        ready_s = time.monotonic() - STARTED
        if arguments.runtime == "simulated":
            write_node_count(folder, nodes)
        if arguments.json:
            state = {
                "server": running.server,
                "kubeconfig": str(running.kubeconfig),
                "token": token,
                "ca_file": str(running.kubeconfig.parent / "pki" / "ca.crt"),
                "ready_s": round(ready_s, 2),
            }
            print(json.dumps(state), flush=True)
        else:
            print(f"ready in {ready_s:.2f} s: {running.server}")
            print(f"export KUBECONFIG={running.kubeconfig}", flush=True)
        from k8sfromscratch.process import memory

        gc.freeze()  # so that `tune` does not search the objects of the start for cycles
        memory.tune()
        memory.limit_numpy_threads()
        gc.enable()
        importing = asyncio.create_task(import_late_modules(), name="late imports")
        await stop.wait()
        importing.cancel()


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


if __name__ == "__main__":
    raise SystemExit(main())
