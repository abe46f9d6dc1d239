"""The command `kfs up`: runs a cluster in this process until a signal ends it."""

import argparse
import gc
import json
import sys
import time
from contextlib import ExitStack
from ipaddress import ip_address
from pathlib import Path

from k8sfromscratch.cli import options

STARTED = time.monotonic()
"""Approximate start time of the process."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--data-dir",
        type=Path,
        help="directory for the cluster's data and kubeconfig (default: data in memory, deleted at the end)",
    )
    parser.add_argument("--host", type=_address, default="127.0.0.1", help="address to serve on (default: %(default)s)")
    parser.add_argument(
        "--port",
        type=options.parse_port,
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
    options.add_root(parser)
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
    gc.disable()  # until the cluster is ready, because nearly all objects of the start remain
    import asyncio

    import uvloop

    from k8sfromscratch.component_base import logs
    from k8sfromscratch.component_base.errors import StartError
    from k8sfromscratch.component_base.temporary_folder import temporary_folder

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
    from k8sfromscratch.storage.disk.frames import WalError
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
        from k8sfromscratch.component_base import memory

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


def _count(text: str) -> int:
    if not text.isdigit() or not 0 <= int(text) <= 256:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of nodes from 0 to 256")
    return int(text)
