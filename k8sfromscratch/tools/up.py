"""The command `kfs up`: runs a cluster in one process until a signal ends it.

With a name, the cluster keeps its data in the user's state directory, and `kfs cluster` knows it (`cluster.processes`).
"""

import argparse
import gc
import json
import sys
import time
from contextlib import ExitStack
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING

from k8sfromscratch import command_options

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.commands.processes import ProcessCluster

DEFAULT_NAME = "default"
NODES_MAX = 5000
"""The official limit of Kubernetes."""
STARTED = time.monotonic()
"""Approximate start time of the process."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    place = parser.add_mutually_exclusive_group()
    place.add_argument("--name", help="keep the cluster under this name, for `kfs cluster list`, `stop` and `destroy`")
    place.add_argument(
        "--data-dir",
        type=Path,
        help="directory for the cluster's data and kubeconfig (default: data in memory, deleted at the end)",
    )
    parser.add_argument(
        "-d",
        "--detach",
        action="store_true",
        help=f"return when the cluster is ready, and run it in the background (default name: {DEFAULT_NAME})",
    )
    parser.add_argument(
        "--merge",
        action="store_true",
        help="add the context kfs-NAME to the first file in $KUBECONFIG or to ~/.kube/config, and select it",
    )
    parser.add_argument("--host", type=_address, default="127.0.0.1", help="address to serve on (default: %(default)s)")
    parser.add_argument(
        "--port",
        type=command_options.parse_port,
        default=0,
        help="port to serve on (default: that of the data directory, or a free port)",
    )
    parser.add_argument(
        "--nodes", type=_count, help="number of simulated nodes (default: that of the data directory, or 1)"
    )
    parser.add_argument(
        "--runtime",
        choices=("simulated", "native"),
        default="simulated",
        help="how pods run: simulated, or as containers of this machine, which needs root (default: %(default)s)",
    )
    command_options.add_root(parser)
    parser.add_argument(
        "--scheduler-config", type=Path, help="KubeSchedulerConfiguration file with profiles (default: upstream's)"
    )
    parser.add_argument(
        "--token", help="bearer token of the administrator (default: that of the data directory, or a random token)"
    )
    parser.add_argument(
        "--authentication-config", default="", help="file with an AuthenticationConfiguration: OIDC issuers of users"
    )
    parser.add_argument(
        "--json",
        action="store_true",
        help="when the cluster is ready, print its URL, kubeconfig, token and CA as one line of JSON",
    )


def run(arguments: argparse.Namespace) -> int:
    if arguments.runtime == "native" and (arguments.host != "127.0.0.1" or arguments.nodes not in (None, 1)):
        print("kfs: --runtime=native has one node and its own address: remove --nodes and --host", file=sys.stderr)
        return 2
    if arguments.name is None and not arguments.detach and not arguments.merge:
        return _run_cluster(arguments)
    if arguments.data_dir:
        print("kfs: --detach and --merge need a named cluster: replace --data-dir with --name", file=sys.stderr)
        return 2
    return _run_named(arguments)


def _run_named(arguments: argparse.Namespace) -> int:
    from k8sfromscratch.provisioning.commands.processes import ProcessCluster
    from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
    from k8sfromscratch.tools.background import detach

    try:
        named = ProcessCluster(DEFAULT_NAME if arguments.name is None else arguments.name)
        with named.hold(arguments.runtime):
            if arguments.detach:
                detach(named.log)
            named.write_pid()
            arguments.data_dir = named.state_directory.path
            return _run_cluster(arguments, named)
    except (ProvisioningError, OSError) as error:
        print(f"kfs: {error}", file=sys.stderr)
        return 2 if isinstance(error, SpecError) else 1


def _run_cluster(arguments: argparse.Namespace, named: "ProcessCluster | None" = None) -> int:
    gc.disable()  # until the cluster is ready, because nearly all objects of the start remain
    import asyncio

    import uvloop

    from k8sfromscratch.component_base import logs
    from k8sfromscratch.component_base.temporary_folder import temporary_folder

    logs.setup("WARNING")
    with ExitStack() as stack:
        folder = arguments.data_dir or stack.enter_context(temporary_folder())
        try:
            with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
                runner.run(_serve(arguments, folder, named))
        except Exception as error:
            if (message := _describe_failure(error)) is None:
                raise
            print(f"kfs: {message}", file=sys.stderr)
            return 1
    return 0


def _describe_failure(error: Exception) -> str | None:
    """Returns None for a bug. The errors of a cluster with a data directory are in exception groups."""
    from k8sfromscratch.component_base.errors import StartError

    if isinstance(found := find_error(error, OSError), OSError):
        return f"the cluster cannot start: {found.strerror or found}{f': {found.filename}' if found.filename else ''}"
    if found := find_error(error, StartError):
        return str(found)
    return f"the cluster's storage failed: {found}" if (found := find_storage_error(error)) else None


def find_storage_error(error: Exception) -> Exception | None:
    """Returns the storage error if the exception contains nothing else, or None."""
    from k8sfromscratch.components.etcd.disk.frames import WalError
    from k8sfromscratch.storage.interface import StorageError

    return find_error(error, WalError, StorageError)


def find_error(error: Exception, *kinds: type[Exception]) -> Exception | None:
    """Returns the first error of an exception group if all are of the given kinds, or None."""
    if isinstance(error, ExceptionGroup):
        found = [find_error(each, *kinds) for each in error.exceptions]
        return found[0] if all(found) else None
    return error if isinstance(error, kinds) else None


async def _serve(arguments: argparse.Namespace, folder: Path, named: "ProcessCluster | None") -> None:
    import asyncio
    import secrets

    from k8sfromscratch.component_base import watchdog
    from k8sfromscratch.component_base.clock import Env
    from k8sfromscratch.embedded.clock import AdjustableClock
    from k8sfromscratch.embedded.cluster import Settings, cluster
    from k8sfromscratch.embedded.keys import read_previous_access
    from k8sfromscratch.embedded.late_imports import import_late_modules
    from k8sfromscratch.embedded.node_count import read_node_count, write_node_count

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
        context=named.context if named else previous.context if previous else "",
    )
    async with cluster(settings, Env(AdjustableClock())) as running:
        ready_s = time.monotonic() - STARTED
        if arguments.runtime == "simulated":
            write_node_count(folder, nodes)
        advice = _register(named, arguments, nodes) if named else []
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
            print(f"export KUBECONFIG={running.kubeconfig}", *advice, sep="\n", flush=True)
        if arguments.detach:
            from k8sfromscratch.tools.background import release_command

            release_command()
        from k8sfromscratch.component_base import memory

        gc.freeze()  # so that `tune` does not search the objects of the start for cycles
        memory.tune()
        memory.limit_numpy_threads()
        gc.enable()
        importing = asyncio.create_task(import_late_modules(), name="late imports")
        await stop.wait()
        importing.cancel()


def _register(named: "ProcessCluster", arguments: argparse.Namespace, nodes: int) -> list[str]:
    """Records the flags of a cluster that is ready, and updates the user's kubeconfig. Returns lines for the user.

    The data directory already contains the token and the number of nodes.
    """
    from k8sfromscratch.provisioning.errors import ProvisioningError
    from k8sfromscratch.provisioning.runner import contexts

    files = ("root", "scheduler_config", "authentication_config")
    values = {name: getattr(arguments, name) for name in ("runtime", "host", "port")}
    values |= {name: Path(getattr(arguments, name)).absolute() for name in files if getattr(arguments, name)}
    flags = [f"--{name.replace('_', '-')}={value}" for name, value in values.items()]
    named.write_record(arguments.runtime, nodes, flags)
    line = f"Or add it to your kubeconfig: kfs cluster kubeconfig --name {named.name} --merge"
    try:
        contexts.refresh_contexts(named)
        if arguments.merge:
            line = contexts.describe_merge(named, contexts.merge_context(named))
    except (ProvisioningError, OSError) as error:
        print(f"kfs: the cluster runs, but your kubeconfig is unchanged: {error}", file=sys.stderr)
    return [line, *([f"To end it: kfs cluster stop --name {named.name}"] if arguments.detach else [])]


def _address(text: str) -> str:
    try:
        return str(ip_address(text))
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not an IP address") from None


def _count(text: str) -> int:
    if not text.isdigit() or not 0 <= int(text) <= NODES_MAX:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of nodes from 0 to {NODES_MAX}")
    return int(text)
