"""Runs programs of the operating system, such as nft and conntrack. All other modules use this function."""

import asyncio
from dataclasses import dataclass
from pathlib import Path

OUTPUT_SHOWN_MAX = 2000
"""Maximum number of characters of a failed program's output in the error message."""
LOW_PRIORITY = ("nice", "-n", "19")
"""Precedes a program that can work for a long time. Otherwise it would inherit the kubelet's high priority."""


@dataclass(frozen=True, slots=True)
class Result:
    code: int
    stdout: bytes
    stderr: bytes


class CommandError(Exception):
    """A program is not installed, took too long, or failed. The message contains its name and its output."""


async def run_command(
    *argv: str, stdin: bytes = b"", timeout_s: float = 30.0, check: bool = True, cwd: Path | None = None
) -> Result:
    """Runs a program and waits for it. Raises CommandError, but with `check=False` not for a non-zero exit code.

    `cwd` is the program's working directory, by default that of this process.
    """
    try:
        # Uses a pipe only if there is input, since writing to a program that has already ended fails.
        source = asyncio.subprocess.PIPE if stdin else asyncio.subprocess.DEVNULL
        process = await asyncio.create_subprocess_exec(
            *argv, stdin=source, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE, cwd=cwd
        )
    except FileNotFoundError as error:
        raise CommandError(f"{argv[0]} is not installed or not on PATH") from error
    try:
        async with asyncio.timeout(timeout_s):
            out, err = await process.communicate(stdin or None)
    except TimeoutError as error:
        raise CommandError(f"{' '.join(argv)} did not end within {timeout_s} s") from error
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    assert process.returncode is not None
    if check and process.returncode != 0:
        shown = (err or out).decode(errors="replace").strip()[:OUTPUT_SHOWN_MAX]
        raise CommandError(f"{' '.join(argv)} exited with {process.returncode}: {shown}")
    return Result(process.returncode, out, err)
