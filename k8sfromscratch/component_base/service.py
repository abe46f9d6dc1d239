"""Runs a component as a process: flags, logs, event loop, signals, and exit code.

SIGTERM and SIGINT cancel the component's task and wait until it has ended. A second signal ends the process
immediately. Exit codes: 0 after a signal, 1 after a failure, 2 for wrong flags (systemd can distinguish them). Errors
that the user can correct are printed in one line (`errors`). All others are our bugs and are logged with a
traceback. `component_base.watchdog` ends a process whose event loop stands still.
"""

import asyncio
import asyncio.sslproto
import importlib
import logging
import signal
import sys
from collections.abc import Awaitable, Callable, Sequence
from typing import Protocol, Self, TypeVar

import uvloop

from k8sfromscratch import KUBERNETES_VERSION, __version__
from k8sfromscratch.component_base import logs, memory, watchdog
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.component_base.errors import StartError as StartError
from k8sfromscratch.component_base.flags import FlagError

log = logging.getLogger(__name__)
TLS_READ_BYTES = 32 * 1024
"""By default, asyncio's own event loop fills a buffer of 256 KiB for each connection, and each watch has one."""


class CommandLine(Protocol):
    """Flags that a command line can set, such as a subclass of `Flags`."""

    @classmethod
    def parse(cls, argv: Sequence[str]) -> Self:
        """Parses a command line. `--help` raises SystemExit(0). Raises FlagError."""


F = TypeVar("F", bound=CommandLine)


def defer_import(module: str) -> Callable[[object, Env], Awaitable[None]]:
    """Returns a module's function `run`. Imports the module after the flags are parsed, so that `--help` is fast."""

    def run(flags: object, env: Env) -> Awaitable[None]:
        work: Awaitable[None] = importlib.import_module(module).run(flags, env)
        return work

    return run


def run_service(
    name: str,
    flags_class: type[F],
    run: Callable[[F, Env], Awaitable[None]],
    argv: Sequence[str] | None = None,
    *,
    new_event_loop: Callable[[], asyncio.AbstractEventLoop] = uvloop.new_event_loop,
) -> int:
    """Runs the process and returns its exit code. uvloop copies the process for each program that it starts, so
    components that start many pass asyncio's own event loop.
    """
    words = list(sys.argv[1:] if argv is None else argv)
    if words in (["--version"], ["version"]):
        print(f"{name} {KUBERNETES_VERSION} (k8sfromscratch {__version__})")
        return 0
    try:
        flags = flags_class.parse(words)
    except FlagError as error:
        print(f"{name}: {error}", file=sys.stderr)
        return 2
    logs.setup()
    try:
        with memory.loading():
            work = run(flags, Env())
        asyncio.sslproto.SSLProtocol.max_size = TLS_READ_BYTES
        with asyncio.Runner(loop_factory=new_event_loop) as runner:
            return runner.run(_until_signalled(name, work))
    except Exception as error:
        reason = _one_line(error)
        if reason is None:
            log.exception("%s failed", name)
        else:
            log.debug("%s failed", name, exc_info=True)
            print(f"{name}: {reason}", file=sys.stderr)
        return 1


async def _until_signalled(name: str, work: Awaitable[None]) -> int:
    task = asyncio.ensure_future(work)
    loop = asyncio.get_running_loop()
    asked = False

    def stop(which: signal.Signals) -> None:
        nonlocal asked
        log.info("%s: received %s, stopping", name, which.name)
        asked = True
        task.cancel()
        loop.remove_signal_handler(which)

    watchdog.watch_event_loop(name, stop)
    try:
        await task
    except asyncio.CancelledError:
        if not asked:
            raise
        return 0
    if not asked:
        log.warning("%s ended without a signal", name)
    return 0


def _one_line(error: BaseException) -> str | None:
    """Returns the message for an error that the user can correct. Returns None for all others, which need a traceback."""
    if isinstance(error, Fatal):
        return str(error)
    if isinstance(error, OSError):
        return f"{error.strerror or error}" + (f": {error.filename}" if error.filename else "")
    if isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        return _one_line(error.exceptions[0])
    return None
