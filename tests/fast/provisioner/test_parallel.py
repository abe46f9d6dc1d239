"""One failure or Ctrl-C ends the builds that run beside it."""

import os
import signal
import threading
from functools import partial

import pytest

from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.parallel import run_in_parallel


def build_forever() -> None:
    while True:
        with track("Building"):
            pass


def fail() -> None:
    raise CommandFailed("no network")


def test_the_functions_run_at_the_same_time() -> None:
    both = threading.Barrier(2, timeout=60)
    run_in_parallel(both.wait, both.wait)


def test_the_cause_is_raised_also_from_a_nested_call_and_later_steps_work() -> None:
    with pytest.raises(CommandFailed, match="no network"):
        run_in_parallel(build_forever, partial(run_in_parallel, build_forever, fail))
    with track("Building"):
        pass


def test_an_interrupt_ends_the_threads() -> None:
    previous = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            run_in_parallel(build_forever, partial(os.kill, os.getpid(), signal.SIGUSR1))
    finally:
        signal.signal(signal.SIGUSR1, previous)
