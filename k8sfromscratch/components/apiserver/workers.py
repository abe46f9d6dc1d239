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
    try:
        async with serving(flags, env, other_workers=others) as (server, listener):
            with closing(await others.answer(server.health.checks, server.collect_metrics)), ExitStack() as inputs:
                for number in others.numbers:
                    process = processes[number] = await _start(flags, number, folder, listener.descriptor)
                    assert process.stdin is not None
                    inputs.callback(process.stdin.close)
                watches = (_watch(others, number, process) for number, process in processes.items())
                await run_until_first(server.tasks.wait(), *watches)
    finally:
        await asyncio.gather(*(_finish(process) for process in processes.values()))


async def _start(flags: ApiServerFlags, number: int, folder: Path, descriptor: int) -> asyncio.subprocess.Process:
    # Only the first worker is an endpoint of the Service `kubernetes`, because all have the same address.
    argv = replace(flags, endpoint_reconciler_type="none").argv()
    return await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "k8sfromscratch.components.apiserver", *argv),
        stdin=subprocess.PIPE,
        pass_fds=[descriptor],
        env={**os.environ, _VARIABLE: json.dumps([number, str(folder), descriptor])},
    )


async def _watch(others: OtherWorkers, number: int, process: asyncio.subprocess.Process) -> None:
    """Raises Fatal when the worker has ended. Under systemd, applies the unit's WatchdogSec to the worker."""
    _, limit_s = watchdog.read_settings()
    while process.returncode is None:
        with suppress(TimeoutError):
            async with asyncio.timeout(limit_s / watchdog.BEATS_PER_LIMIT or None):
                await process.wait()
                break
        try:
            await others.read(number, "livez", limit_s)
        except TimeoutError:
            with suppress(ProcessLookupError):
                process.send_signal(signal.SIGABRT)  # it writes its stack
                process.send_signal(signal.SIGCONT)
            await process.wait()
        except OSError:
            continue  # it is starting or has ended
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
