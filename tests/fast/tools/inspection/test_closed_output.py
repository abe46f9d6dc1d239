"""Commands of `kfs` whose output a program such as `head` reads only in part."""

import os
import signal
import subprocess
import sys


def test_a_command_ends_without_a_traceback_if_its_reader_has_ended() -> None:
    reader, writer = os.pipe()
    os.close(reader)
    command = [sys.executable, "-m", "k8sfromscratch.cli", "version"]
    try:
        run = subprocess.run(command, stdout=writer, stderr=subprocess.PIPE, check=False, timeout=60)
    finally:
        os.close(writer)
    assert (run.returncode, run.stderr) == (128 + signal.SIGPIPE, b"")
