"""Ends a process whose event loop stands still, and writes its stack to standard error.

    under systemd    the loop sends WATCHDOG=1 ──► no message for WatchdogSec ──► SIGABRT ──► stack, restart
    in a pod         the liveness probe gets no response ──► SIGTERM ─┐
    in a terminal    Ctrl-C ──────────────────────────────────────────┴► no reaction of the loop ──► stack, exit code 1

Only the event loop sends the messages, because a thread would continue while the loop stands still. Every component
recovers from a sudden end, so a false alarm costs one restart. A machine that was paused for longer than WatchdogSec can
cause one. Work that grows with the stored data, such as opening etcd's database, must run in a thread.

Source: sd_notify(3), and WatchdogSec in systemd.service(5).

Our services write no core dumps, which would contain keys. A process in a pod or a terminal has 5 s to react to its
signal, and a service has 10 s, multiplied by `timeout_factor`.
"""

import asyncio
import faulthandler
import logging
import os
import signal
import socket
from collections.abc import Callable
from functools import cache
from types import FrameType
from typing import NoReturn

log = logging.getLogger(__name__)

BEATS_PER_LIMIT = 6
"""Messages in each WatchdogSec. The loop may thus be busy for five sixths of this time."""
REACTION_S = 5.0
"""Time for the event loop to notice SIGTERM or SIGINT. Container runtimes send SIGKILL after 10 s or more."""
_REPORT = b"WATCHDOG=1"
_STDERR = 2


def watch_event_loop(name: str, stop: Callable[[signal.Signals], object]) -> None:
    """Watches the running loop of the process `name`, and calls `stop` in it after SIGTERM or SIGINT.

    Call it once, from the main thread.
    """
    faulthandler.enable(_STDERR)
    address, limit_s = read_settings()
    if period_s := limit_s / BEATS_PER_LIMIT:
        _beat("\0" + address[1:] if address.startswith("@") else address, period_s)
    # Units on slow machines have a longer WatchdogSec.
    _handle_signals(name, stop, max(REACTION_S, period_s))


@cache
def read_settings() -> tuple[str, float]:
    """Returns the address of systemd's socket and WatchdogSec, which is 0 if systemd does not watch this process.

    Removes systemd's variables from the environment, so that child processes do not use them.
    """
    address, limit_us, pid = (os.environ.pop(key, "") for key in ("NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"))
    is_watched = address and limit_us.isdecimal() and pid in ("", str(os.getpid()))
    return address, int(limit_us) / 1e6 if is_watched else 0.0


def build_variables(address: str) -> dict[str, str]:
    """Returns the environment variables with which a child process reports to `address`, with this one's WatchdogSec."""
    _, limit_s = read_settings()
    return {"NOTIFY_SOCKET": address, "WATCHDOG_USEC": str(round(limit_s * 1e6))}


async def read_reports(reports: socket.socket) -> NoReturn:
    """Receives the messages of a child process. Raises TimeoutError if WatchdogSec is set and passes without one."""
    _, limit_s = read_settings()
    while True:
        async with asyncio.timeout(limit_s or None):
            await asyncio.get_running_loop().sock_recv(reports, len(_REPORT))


def _beat(address: str, period_s: float) -> None:
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
            connection.sendto(_REPORT, socket.MSG_DONTWAIT, address)
    except OSError as error:
        log.warning("cannot report to systemd's watchdog: %s", error)
    asyncio.get_running_loop().call_later(period_s, _beat, address, period_s)


def _handle_signals(name: str, stop: Callable[[signal.Signals], object], reaction_s: float) -> None:
    def give_up(number: int, frame: FrameType | None) -> None:
        # Not logged, because the interrupted code may be in the middle of writing to the log.
        os.write(_STDERR, f"{name}: the event loop did not react to the signal in {reaction_s:g} s, ending\n".encode())
        faulthandler.dump_traceback(_STDERR)
        os._exit(1)

    def start_timer(number: int, frame: FrameType | None) -> None:
        """Python calls this in the middle of any code. The loop still receives the signal, through its wakeup socket."""
        if not signal.getitimer(signal.ITIMER_REAL)[0]:
            signal.signal(signal.SIGALRM, give_up)
            signal.setitimer(signal.ITIMER_REAL, reaction_s)

    def react(which: signal.Signals) -> None:
        signal.setitimer(signal.ITIMER_REAL, 0)
        stop(which)

    for which in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(which, react, which)
        signal.signal(which, start_timer)
