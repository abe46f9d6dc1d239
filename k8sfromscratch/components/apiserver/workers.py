"""Runs an apiserver as several processes, so that it uses several cores (`--workers`).

    systemd ─► worker 1 ─► opens the port, starts, and then starts workers 2 to N with the same flags and the same socket

Each worker is a complete apiserver with its own caches, like that of another master. The first idle one accepts a new
connection. Together they behave as one service:

- If a worker ends or its event loop stands still, the first one ends too, and systemd starts all again.
- If the first one stops or is killed, the standard input of the others closes, and they stop.
- The health endpoints and /metrics include all workers (`published.other_workers`).
"""

import asyncio
import json
import os
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path

from k8sfromscratch.component_base import watchdog
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.component_base.supervision import run_until_first
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.components.apiserver.app import serving
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.published.other_workers import OtherWorkers

_VARIABLE = "KFS_APISERVER_WORKER"
"""The first worker passes [number, folder of the Unix sockets, descriptor of the port] to each other one."""
_STOP_S = 10.0
"""How much longer than the first worker another one may need to stop."""


async def run(flags: ApiServerFlags, env: Env) -> None:
    """Runs this process's worker until it is canceled. Raises StartError, and Fatal if another worker has ended."""
    if _VARIABLE in os.environ:
        number, folder, descriptor = json.loads(os.environ.pop(_VARIABLE))
        await _run_other(flags, env, OtherWorkers(Path(folder), number, flags.workers), descriptor)
    else:
        with temporary_folder() as folder:
            await _run_first(flags, env, folder)


async def _run_first(flags: ApiServerFlags, env: Env, folder: Path) -> None:
    others, processes = OtherWorkers(folder, 1, flags.workers), dict[int, asyncio.subprocess.Process]()
    reports = {number: _open_watchdog(folder / f"w{number}") for number in others.numbers}
    try:
        async with serving(flags, env, other_workers=others) as (server, listener):
            with closing(await others.answer(server.health.checks, server.collect_metrics)), ExitStack() as inputs:
                for number in others.numbers:
                    process = await _start(flags, number, folder, listener.descriptor, reports[number])
                    processes[number] = process
                    assert process.stdin is not None
                    inputs.callback(process.stdin.close)
                watches = (_watch(number, process, reports[number]) for number, process in processes.items())
                await run_until_first(server.tasks.wait(), *watches)
    finally:
        await asyncio.gather(*(_finish(process) for process in processes.values()))
        for each in reports.values():
            each.close()


def _open_watchdog(path: Path) -> socket.socket:
    """Opens the socket to which a worker reports that its event loop runs, as the first one reports to systemd."""
    reports = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    reports.setblocking(False)
    reports.bind(str(path))
    return reports


async def _start(
    flags: ApiServerFlags, number: int, folder: Path, descriptor: int, reports: socket.socket
) -> asyncio.subprocess.Process:
    # Only the first worker is an endpoint of the Service `kubernetes`, because all have the same address.
    argv = replace(flags, endpoint_reconciler_type="none").argv()
    variables = watchdog.build_variables(reports.getsockname())
    variables[_VARIABLE] = json.dumps([number, str(folder), descriptor])
    return await asyncio.create_subprocess_exec(
        *(sys.executable, "-X", "faulthandler", "-m", "k8sfromscratch.components.apiserver", *argv),
        stdin=subprocess.PIPE,
        pass_fds=[descriptor],
        env=os.environ | variables,
    )


async def _watch(number: int, process: asyncio.subprocess.Process, reports: socket.socket) -> None:
    """Raises Fatal when the worker has ended. Under systemd, applies the unit's WatchdogSec to it from its start."""
    try:
        await run_until_first(process.wait(), watchdog.read_reports(reports))
    except TimeoutError:
        with suppress(ProcessLookupError):
            process.send_signal(signal.SIGABRT)  # it writes its stack
            process.send_signal(signal.SIGCONT)
        await _finish(process)
    raise Fatal(f"worker {number} has ended with code {process.returncode}; its last lines are above in the log")


async def _finish(process: asyncio.subprocess.Process) -> None:
    try:
        await asyncio.wait_for(process.wait(), _STOP_S)
    except TimeoutError:
        process.kill()
        await process.wait()


async def _run_other(flags: ApiServerFlags, env: Env, others: OtherWorkers, descriptor: int) -> None:
    loop = asyncio.get_running_loop()

    def stop() -> None:
        loop.remove_reader(sys.stdin)
        signal.raise_signal(signal.SIGTERM)

    loop.add_reader(sys.stdin, stop)
    async with serving(flags, env, other_workers=others, opened=socket.socket(fileno=descriptor)) as (server, _):
        try:
            with closing(await others.answer(server.health.checks, server.collect_metrics)):
                await server.tasks.wait()
        finally:
            loop.remove_reader(sys.stdin)  # a second signal would end the running requests
