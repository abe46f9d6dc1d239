"""Starts a program from a greenlet with `posix_spawn`.

gevent's `Popen` copies the whole process with `fork`. For pyinfra's, that costs ten times as much processor time, and a
deployment starts five programs for each unchanged machine. Like `Popen`, this works only in the main thread.
"""

import os
import signal
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from typing import Any

import gevent
import gevent.os
from gevent.fileobject import FileObjectPosix

IGNORED_BY_PYTHON = (signal.SIGPIPE, signal.SIGXFSZ)


class Child:
    """A running program. `stdin`, `stdout` and `stderr` are pipes for bytes, and only block the calling greenlet."""

    def __init__(self, words: Sequence[str], log: int | None = None) -> None:
        """With the descriptor `log`, all output goes there instead. Raises OSError."""
        gevent.get_hub().loop.install_sigchld()  # before the program can end
        with ExitStack() as ours, ExitStack() as theirs:
            streams: list[Any] = []
            actions = []
            for number, mode in enumerate(("wb", "rb", "rb")):
                reader, writer = os.pipe()
                own, other = (reader, writer) if number else (writer, reader)
                theirs.callback(os.close, other)
                streams.append(ours.enter_context(FileObjectPosix(own, mode)))
                actions.append((os.POSIX_SPAWN_DUP2, log if number and log is not None else other, number))
            self._pid = gevent.os.posix_spawnp(
                words[0], words, os.environ, file_actions=actions, setsigdef=IGNORED_BY_PYTHON
            )
            ours.pop_all()
        self.stdin, self.stdout, self.stderr = streams
        self._end = gevent.spawn(gevent.os.waitpid, self._pid, 0)

    @property
    def is_running(self) -> bool:
        return not self._end.ready()

    def wait(self) -> int:
        """Returns the exit code, or the negative number of a signal."""
        return os.waitstatus_to_exitcode(self._end.get()[1])

    def kill(self) -> None:
        """Ends the program if it still runs, and waits for that."""
        if self.is_running:
            with suppress(ProcessLookupError):
                os.kill(self._pid, signal.SIGKILL)
        self.wait()

    def close(self) -> None:
        """Closes the pipes. No greenlet may still use them."""
        for stream in (self.stdin, self.stdout, self.stderr):
            with suppress(BrokenPipeError):
                stream.close()
