"""Continues a command in a background process, which outlives the terminal.

command ──fork──► background process ──► prints that it is ready ──► `release_command` ──► continues
   └── prints this output and exits. Without output, it prints the log and exits with the process's code.
"""

import os
import sys
from pathlib import Path


def detach(log: Path) -> None:
    """Returns only in the background process, whose standard error is the emptied `log`. Call it before threads start.

    The command exits without running its `finally` blocks, because their resources now belong to the background process.
    """
    reading, writing = os.pipe()
    # A process that fails can delete its log, so the command opens it first.
    with log.open("w") as errors, log.open() as logged, open(os.devnull) as nothing:
        if (pid := os.fork()) == 0:
            os.setsid()
            for source, target in ((nothing.fileno(), 0), (writing, 1), (errors.fileno(), 2)):
                os.dup2(source, target)
            os.close(reading)
            os.close(writing)
            return
        code = 1
        try:
            os.close(writing)
            with open(reading) as pipe:
                output = pipe.read()
            print(logged.read(), end="", file=sys.stderr, flush=True)
            print(output, end="", flush=True)
            code = 0 if output else max(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), 1)
        finally:
            os._exit(code)


def release_command() -> None:
    """Ends the output of the background process, so that the command exits."""
    sys.stdout.flush()
    with open(os.devnull, "w") as nothing:
        os.dup2(nothing.fileno(), 1)
