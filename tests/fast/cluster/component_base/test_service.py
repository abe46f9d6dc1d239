"""A component as a process: flags, signals, exit codes and messages."""

import signal
import subprocess

import pytest

from tests.support.cluster.component_base.service import finished, program

__all__ = ["program"]


@pytest.mark.parametrize("which", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_ends_the_process_in_order(program: list[str], which: signal.Signals) -> None:
    with subprocess.Popen(program, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None and process.stderr is not None
        assert process.stdout.readline() == "up\n"
        process.send_signal(which)
        assert process.stdout.read() == "orderly end\n"
        assert process.wait(30) == 0
        assert which.name in process.stderr.read()


def test_a_bug_has_a_traceback_with_the_journals_priority_on_each_line(program: list[str]) -> None:
    ended = finished(program, "--mode=fault", JOURNAL_STREAM="1:2")
    assert ended.returncode == 1 and "KeyError: 'ours'" in ended.stderr
    assert all(line.startswith("<3>") for line in ended.stderr.splitlines())
