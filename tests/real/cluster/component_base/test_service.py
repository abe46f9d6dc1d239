"""A component as a process: flags, signals, exit codes and messages."""

import signal
import subprocess

import pytest

from k8sfromscratch import KUBERNETES_VERSION
from tests.support.cluster.component_base import service
from tests.support.cluster.component_base.service import finished

program = service.program


def test_a_second_signal_ends_the_process_immediately(program: list[str]) -> None:
    with subprocess.Popen(
        [*program, "--mode=slow"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "up\n"
        process.terminate()
        assert process.stdout.readline() == "ending\n"
        process.terminate()
        assert process.wait(30) == -signal.SIGTERM


@pytest.mark.parametrize(
    ("argv", "code", "said"),
    [
        (["--mode=start-error"], 1, "example: the file x is missing: make it\n"),
        (["--mode=group"], 1, "example: one line\n"),
        (["--nonsense=1"], 2, "example: unknown flag: --nonsense\n"),
    ],
)
def test_errors_that_the_user_can_correct_are_one_line(
    program: list[str], argv: list[str], code: int, said: str
) -> None:
    ended = finished(program, *argv)
    assert (ended.returncode, ended.stderr) == (code, said)


def test_an_address_that_is_not_available_is_named(program: list[str]) -> None:
    ended = finished(program, "--mode=address")
    assert ended.returncode == 1 and "192.0.2.1" in ended.stderr and "Traceback" not in ended.stderr


def test_an_end_without_a_signal_is_logged(program: list[str]) -> None:
    ended = finished(program, "--mode=ends")
    assert ended.returncode == 0 and "ended without a signal" in ended.stderr


def test_version(program: list[str]) -> None:
    assert finished(program, "--version").stdout.startswith(f"example {KUBERNETES_VERSION}")
