"""A process whose event loop stands still: messages to systemd's watchdog, signals, and the stack in the log."""

import signal
from pathlib import Path

import pytest

from tests.support.cluster.component_base.watchdog import block_loop, start


@pytest.mark.parametrize(
    ("kind", "which"), [("uvloop", signal.SIGTERM), ("asyncio", signal.SIGTERM), ("kfs up", signal.SIGINT)]
)
def test_a_signal_ends_a_stuck_process_and_shows_its_stack(kind: str, which: signal.Signals, tmp_path: Path) -> None:
    with start(kind, TMPDIR=str(tmp_path)) as process:
        block_loop(process)
        process.send_signal(which)
        _, log = process.communicate(timeout=60)
        assert process.returncode == 1
        assert "the event loop did not react to the signal" in log and "in spin_forever" in log
