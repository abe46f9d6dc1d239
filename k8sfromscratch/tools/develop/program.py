"""Runs the user's program for as long as its session works, and has the options that both commands share."""

import argparse
import asyncio
import contextlib
import os
import resource
import signal
import sys
from collections.abc import Awaitable
from functools import partial
from ipaddress import ip_network

import uvloop

from k8sfromscratch.command_options import add_namespace
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.component_base.supervision import run_until_first
from k8sfromscratch.tools.develop.agent.streams import running
from k8sfromscratch.tools.develop.container import Container
from k8sfromscratch.tools.develop.proxy import start_with_proxy
from k8sfromscratch.tools.develop.session import Session, report
from k8sfromscratch.tools.inspection.connection import with_connection

STOP_S = 5.0
"""A program that has lost its session gets this time after SIGTERM."""
OPEN_FILES = 10240
"""Each connection needs up to two. macOS starts with 256, and accepts this number."""

with_fast_loop = partial(with_connection, run_loop=uvloop.run)
"""Decorates a command's `run`. All traffic of the program passes through the event loop."""


def add_shared_options(parser: argparse.ArgumentParser) -> None:
    add_namespace(parser)
    parser.add_argument(
        "--proxy", action="store_true", help="offer a SOCKS5 and HTTP proxy instead of a private network (Linux)"
    )
    parser.add_argument(
        "--network",
        action="append",
        default=[],
        type=ip_network,
        metavar="CIDR",
        help="a further range of addresses to reach through the cluster; can be repeated",
    )
    parser.add_argument("--image", help="image with Python 3.11 or later for the agent (default: the cluster's own)")


async def run_program(
    arguments: argparse.Namespace,
    session: Session,
    tunnel: asyncio.Future[None],
    container: Container,
    *checks: Awaitable[None],
) -> int:
    """Returns the program's exit code. If the tunnel ends or a check raises Fatal, ends the program and raises Fatal."""

    async def watch_tunnel() -> None:
        try:
            await asyncio.shield(tunnel)
        except OSError as error:
            raise Fatal(f"lost the connection to the agent ({error}); run the command again") from error

    async with contextlib.AsyncExitStack() as stack:
        watchers = await stack.enter_async_context(running(watch_tunnel(), *checks))
        process = await _start(stack, arguments, session, container)
        _raise_file_limit()
        # The handlers stay, so that a second Ctrl-C does not interrupt the restoration of a Service.
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            asyncio.get_running_loop().add_signal_handler(number, _forward, process, number)
        try:
            await run_until_first(process.wait(), *watchers)
        finally:
            session.dial_program = None
            code = await _stop(process)
    return code if code >= 0 else 128 - code


async def _start(
    stack: contextlib.AsyncExitStack, arguments: argparse.Namespace, session: Session, container: Container
) -> asyncio.subprocess.Process:
    if sys.platform == "linux" and not arguments.proxy:
        from k8sfromscratch.tools.develop.private_network import Unavailable, start_in_private_network

        try:
            return await start_in_private_network(stack, session, arguments.command, container)
        except Unavailable as error:
            report(f"{error}, so the program reaches the cluster only if it uses the proxy")
    return await start_with_proxy(stack, session, arguments.command, container)


def _raise_file_limit() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= soft < OPEN_FILES:
        resource.setrlimit(resource.RLIMIT_NOFILE, (OPEN_FILES if hard < 0 else min(OPEN_FILES, hard), hard))


def _forward(process: asyncio.subprocess.Process, number: int) -> None:
    # A terminal sends Ctrl-C to the program itself. Many programs skip their cleanup after a second one.
    with contextlib.suppress(OSError):
        if number == signal.SIGINT and os.tcgetpgrp(0) == os.getpgrp():
            return
    with contextlib.suppress(ProcessLookupError):
        process.send_signal(number)


async def _stop(process: asyncio.subprocess.Process) -> int:
    with contextlib.suppress(ProcessLookupError):
        process.terminate()
        try:
            await asyncio.wait_for(process.wait(), STOP_S)
        except TimeoutError:
            process.kill()
    return await process.wait()
