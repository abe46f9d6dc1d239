"""A process whose event loop stands still: messages to systemd's watchdog, signals, and the stack in the log."""

import signal
import socket

import pytest

from tests.support.cluster.component_base.watchdog import block_loop, start


def test_only_a_running_loop_reports_to_systemd() -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind("")  # the kernel chooses an abstract address
        systemd.settimeout(60)
        with start("uvloop", NOTIFY_SOCKET=f"@{systemd.getsockname()[1:].decode()}", WATCHDOG_USEC="60000") as process:
            assert [systemd.recv(100) for _ in range(3)] == [b"WATCHDOG=1"] * 3
            block_loop(process)
            systemd.settimeout(0.2)
            with pytest.raises(TimeoutError):
                for _ in range(10_000):  # the messages from before are still in the socket
                    systemd.recv(100)
            process.send_signal(signal.SIGABRT)
            _, log = process.communicate(timeout=60)
            assert process.returncode == -signal.SIGABRT and "in spin_forever" in log
