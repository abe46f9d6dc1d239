"""Runs the shell commands of a page of the documentation, as a reader does.

The commands of a page share their working directory and environment, and begin in the checkout. A comment before a
block changes how it runs:

    <!-- run by: PATH -->       The block needs machines. Only this test runs it, and reads it from the page.
    <!-- not run: REASON -->    No test runs the block. The main guides have no such block.
    <!-- stays open: TEXT -->   The command runs until the next such block, then Ctrl-C ends it. The test continues when
                                the command prints a line with TEXT. If the line is `export NAME=VALUE`, later blocks
                                use the variable.
    <!-- file: NAME -->         The test saves the block as this file. Later blocks with the same name are added to it.
    <!-- from: PATH -->         The block is a quote of this file: see tests/repo/test_quoted_code.py.

A `text` block directly after the commands shows their output. The real output must contain its lines in the same order.
"""

import os
import re
import shlex
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from markdown_it import MarkdownIt

COMMAND_TIMEOUT_S = 240
STOP_TIMEOUT_S = 60
MARK = re.compile(r"<!-- (not run|run by|stays open|file|from)(?:: (.+?))? -->", re.DOTALL)


@dataclass(frozen=True)
class Block:
    line: int
    language: str
    text: str
    is_output: bool = False
    """Whether it directly follows another block."""
    mark: str = ""
    value: str = ""

    def is_run_by(self, test: str = "") -> bool:
        """Whether the block has commands that any test may run, or that are reserved for the test with this path."""
        return self.language == "sh" and self.mark != "not run" and (self.mark != "run by" or self.value == test)


def blocks_of(markdown: str) -> Iterator[Block]:
    """Yields the code blocks of a page. An indented block has the language `indented`."""
    previous = previous_type = ""
    for token in MarkdownIt("commonmark").parse(markdown):
        if token.type in ("fence", "code_block"):
            mark = MARK.search(previous)
            language = token.info.strip() if token.type == "fence" else "indented"
            yield Block(
                (token.map or [0])[0] + 1,
                language,
                token.content,
                previous_type == "fence",
                *(mark.groups(default="") if mark else ()),
            )
        previous, previous_type = token.content if token.type == "html_block" else "", token.type


class Reader:
    """A shell whose variables and working directory last from one block to the next. It starts in `checkout`.

    `root` is the root directory of the reader's machine, and `enter` the command that runs a program there. By default,
    this is the machine of the test.
    """

    def __init__(
        self,
        checkout: Path,
        environment: dict[str, str],
        root: Path = Path("/"),
        enter: Sequence[str] = (),
        timeout_s: float = COMMAND_TIMEOUT_S,
    ) -> None:
        self.checkout = self.directory = checkout
        self.environment = environment
        self.typed: str | None = None
        """The input of each block."""
        self._root, self._enter, self._timeout_s = root, enter, timeout_s

    def run(self, commands: str) -> str:
        """Returns what the commands print. The test fails if one of them fails."""
        with tempfile.TemporaryFile() as state:
            script = f"{commands}\n{{ pwd; env -0; }} >&{state.fileno()}"
            done = subprocess.run(
                self._command("-euo", "pipefail", "-c", f"cd {shlex.quote(str(self.directory))}\n{script}"),
                env=self.environment,
                input=self.typed,
                pass_fds=[state.fileno()],
                text=True,
                timeout=self._timeout_s,
                check=False,
                **OUTPUT,
            )
            assert done.returncode == 0, f"{commands}\n{done.stdout}"
            state.seek(0)
            directory, variables = state.read().decode().split("\n", 1)
        self.directory = Path(directory)
        self.environment = dict(pair.split("=", 1) for pair in variables.split("\0") if pair)
        return done.stdout

    @contextmanager
    def keep_open(self, command: str, text: str) -> Iterator[str]:
        """Starts the command and yields what it prints up to the first line with `text`. Ends it with Ctrl-C."""
        process = subprocess.Popen(
            self._command("-c", f"cd {shlex.quote(str(self.directory))} && exec {command}"),
            env=self.environment,
            text=True,
            start_new_session=True,
            **OUTPUT,
        )
        assert process.stdout is not None
        printed = ""
        try:
            for line in process.stdout:
                printed += line
                if exported := re.fullmatch(r"export (\w+)=(.*)\n", line):
                    self.environment[exported[1]] = exported[2]
                if text in line:
                    break
            assert process.poll() is None, printed
            yield printed
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGINT)  # as a terminal does
            rest, _ = process.communicate(timeout=STOP_TIMEOUT_S)
        # make waits for its command, and then ends with the signal.
        assert process.returncode == (-signal.SIGINT if command.startswith("make ") else 0), printed + rest

    def save(self, name: str, text: str) -> None:
        """Adds the text to a file in the working directory."""
        assert self.directory != self.checkout, (
            f"{name}: change to another directory before, to keep the checkout clean"
        )
        with (self._root / self.directory.relative_to("/") / name).open("a") as file:
            file.write(text)

    def _command(self, *words: str) -> list[str]:
        return [*self._enter, "bash", *words]


OUTPUT = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}


def follow(page: Path, reader: Reader, test: str = "") -> None:
    """Runs the commands of the page from top to bottom, and compares their output with the page.

    `test` is the path of the caller, as the marks `run by` write it.
    """
    printed: str | None = None
    with ExitStack() as running:
        for block in blocks_of(page.read_text()):
            if block.is_output and block.language == "text" and printed is not None:
                line = missing_line(block.text, printed)
                assert line is None, f"{page}:{block.line}: {line!r} is not in the output:\n{printed}"
            printed = None
            if block.mark == "file":
                reader.save(block.value, block.text)
            elif block.language == "sh" and block.mark == "stays open":
                running.close()
                printed = running.enter_context(reader.keep_open(block.text, block.value))
            elif block.is_run_by(test):
                printed = reader.run(block.text)


def missing_line(expected: str, printed: str) -> str | None:
    """The first line of the expected output that does not follow the lines before it. A line can end with `…`."""
    lines = iter([comparable(line) for line in printed.splitlines()])
    for line in expected.splitlines():
        start, is_open, _ = comparable(line).partition("…")
        if not any(each.startswith(start) if is_open else each == start for each in lines):
            return line
    return None


def comparable(line: str) -> str:
    """Replaces what differs between two runs: times, ports, and the random parts of names."""
    line = re.sub(r"\b(\d+(\.\d+)? ?(ms|[smhd]))+\b", "TIME", line.rstrip())
    line = re.sub(r"(127\.0\.0\.1):\d+", r"\1:PORT", line)
    line = re.sub(r"/tmp/kfs-\w+", "/tmp/kfs-NAME", line)
    line = re.sub(r"-[bcdfghjklmnpqrstvwxz2456789]{5}\b", "-NAME", line)
    return re.sub(r" {2,}", "  ", line)
