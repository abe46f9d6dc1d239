"""Runs programs on the control host, which is the machine that runs pyinfra, and waits for them.

The lab does everything on this host with subprocesses, because they work well under pyinfra's gevent: `subprocess` is
patched to switch to other greenlets, so that machines can boot in parallel. Netlink or libvirt calls would block all of
them.
"""

import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool
from k8sfromscratch.provisioning.orphans import guard

_PART_CHARS = 2000
"""An error contains this much of the beginning and of the end of a long output."""
_CHUNK_BYTES = 1 << 20
REMEDIES = {
    "No space left on device": "free some space (`df -h`), then run the command again to continue",
    "Retrying (Retry(total=0": "check this host's network and pip's configuration, then run the command again",
}
"""For texts in the output of a failed program."""
_ALONE = (
    "setpriv",
    "--pdeathsig",
    "KILL",
    "unshare",
    "--mount",
    "--propagation=private",
    "--pid",
    "--fork",
    "--kill-child",
)


def run(
    argv: Sequence[str | Path],
    *,
    stdin: str | None = None,
    timeout_s: float = 120,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
) -> str:
    """Returns the standard output of a program. Raises CommandFailed with the command line and the error output if the
    program fails.
    """
    result = attempt(argv, stdin=stdin, timeout_s=timeout_s, cwd=cwd, env=env)
    if result.returncode != 0:
        output = result.stderr.strip() or result.stdout.strip()
        if len(output) > 2 * _PART_CHARS:
            # `kubectl drain`, for example, prints the cause first, and then its consequences for each pod.
            output = f"{output[:_PART_CHARS]}\n[…]\n{output[-_PART_CHARS:]}"
        raise _build_failure(argv, result.returncode, output)
    return result.stdout


def run_alone(argv: Sequence[str | Path], *, timeout_s: float, env: Mapping[str, str] | None = None) -> str:
    """Runs a program in its own process and mount namespaces, as `run` does otherwise. All its processes and mounts end
    with it, also if it is killed.

    Programs that mount parts of the host into a directory need this. If such a mount remained, the next build would
    delete the files of the host together with the unfinished directory.
    """
    _require(str(argv[0]))
    return run([*_ALONE, *argv], timeout_s=timeout_s, env=env)


def attempt(
    argv: Sequence[str | Path],
    *,
    stdin: str | None = None,
    timeout_s: float = 120,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
) -> subprocess.CompletedProcess[str]:
    """Runs a program that may fail. The caller checks `returncode`.

    The program never inherits the standard input, which ssh would consume. ssh and sudo read passwords from /dev/tty.
    It ends with this process.
    """
    words = [str(word) for word in argv]
    pipe = subprocess.PIPE
    _require(words[0], cwd, env)
    try:
        with (
            guard(words) as (command, report),
            subprocess.Popen(
                command, stdin=pipe, stdout=pipe, stderr=pipe, encoding="utf-8", cwd=cwd, env=env, pass_fds=[report]
            ) as process,
        ):
            try:
                output, errors = process.communicate(stdin or "", timeout_s)
            except BaseException:
                process.kill()
                raise
        return subprocess.CompletedProcess(words, process.returncode, output, errors)
    except FileNotFoundError as error:
        raise _build_missing_tool_error(words[0]) from error
    except subprocess.TimeoutExpired as error:
        raise CommandFailed(f"{shlex.join(words)} did not end within {timeout_s:g} s") from error


def stream(argv: Sequence[str | Path]) -> Iterator[bytes]:
    """Yields the standard output of a program in chunks. Raises CommandFailed after the last one if it failed."""
    with _start(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        while chunk := process.stdout.read(_CHUNK_BYTES):
            yield chunk


def feed(argv: Sequence[str | Path], chunks: Iterable[bytes]) -> None:
    """Runs a program with the chunks as its standard input. Raises CommandFailed if it fails."""
    with _start(argv, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        assert process.stdin is not None
        with suppress(BrokenPipeError), process.stdin:  # the program's own message states why it has ended
            process.stdin.writelines(chunks)


@contextmanager
def _start(argv: Sequence[str | Path], *, stdin: int, stdout: int) -> Iterator[subprocess.Popen[bytes]]:
    _require(str(argv[0]))
    with tempfile.TemporaryFile() as errors:
        with (
            guard([str(word) for word in argv]) as (command, report),
            subprocess.Popen(command, stdin=stdin, stdout=stdout, stderr=errors, pass_fds=[report]) as process,
        ):
            yield process
        if process.returncode != 0:
            errors.seek(0)
            output = errors.read(_PART_CHARS).decode(errors="replace").strip()
            raise _build_failure(argv, process.returncode, output)


def _build_failure(argv: Sequence[str | Path], status: int, output: str) -> CommandFailed:
    """If the cause is known, the message has only its line."""
    for sign, remedy in REMEDIES.items():
        if lines := [line for line in output.splitlines() if sign in line]:
            output = f"{lines[-1]}\nWhat to do: {remedy}"
            break
    return CommandFailed(f"{shlex.join(map(str, argv))} ended with {status}: {output}")


def _require(program: str, cwd: Path | None = None, env: Mapping[str, str] | None = None) -> None:
    path = os.pathsep.join(os.get_exec_path(env))
    if shutil.which(os.path.join(cwd or "", program) if os.sep in program else program, path=path) is None:
        raise _build_missing_tool_error(program)


def _build_missing_tool_error(program: str) -> MissingTool:
    return MissingTool(f"the program {program!r} is not installed; install it with the package manager of this host")


def require_programs(packages: Mapping[str, str]) -> None:
    """Raises MissingTool with the command that installs the missing programs. `packages` contains the Debian package of
    each program.
    """
    path = os.pathsep.join((os.environ.get("PATH", ""), "/usr/sbin"))
    if missing := [program for program in packages if shutil.which(program, path=path) is None]:
        names = " ".join(dict.fromkeys(packages[program] for program in missing))
        raise MissingTool(
            f"this host lacks {', '.join(missing)}. In a checkout, `make tools` names the packages of this system. On"
            f" Debian: sudo apt-get install {names}"
        )


def require_root(action: str) -> None:
    """Raises MissingTool if the user is not root. Call it before programs whose own error message does not mention
    root.
    """
    if os.geteuid() != 0:
        raise MissingTool(
            f"{action} needs root: run the command with sudo. The result is cached and built again only after changes"
        )


def is_installed(program: str) -> bool:
    return shutil.which(program) is not None
