"""A program from `posix_spawn` behaves as one from `Popen`, and blocks no other greenlet."""

import os
import signal

import gevent
import pytest

from k8sfromscratch.provisioning.connections.child import Child
from k8sfromscratch.provisioning.connections.openssh import Completed, exchange


def test_input_and_both_outputs_can_exceed_a_pipe() -> None:
    data = os.urandom(1 << 20)
    assert exchange(Child(["sh", "-c", "tee /dev/stderr; exit 3"]), [data], 30) == Completed(3, data, data)


def test_programs_that_end_at_once_keep_their_codes_and_leave_no_descriptor() -> None:
    def run(code: int) -> int:
        return exchange(Child(["sh", "-c", f"exit {code}"]), [bytes(1 << 17)], 30).code

    run(0)
    before = os.listdir("/dev/fd")
    assert [job.get() for job in [gevent.spawn(run, code) for code in range(20)]] == [*range(20)]
    with pytest.raises(FileNotFoundError):
        Child(["no-such-program"])
    assert os.listdir("/dev/fd") == before


def test_a_program_that_exceeds_its_time_is_killed() -> None:
    child = Child(["sleep", "600"])
    with pytest.raises(TimeoutError):
        exchange(child, [], 0.05)
    assert child.wait() == -signal.SIGKILL


def test_a_program_gets_the_signals_that_python_ignores() -> None:
    assert exchange(Child(["sh", "-c", "kill -PIPE $$"]), [], 30).code == -signal.SIGPIPE
