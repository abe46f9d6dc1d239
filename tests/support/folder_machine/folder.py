"""A folder whose changes are steps: a test can look at the files before each step, or let a step fail.

The state before step N is what a killed process leaves. So one run with a watcher checks all places of a crash, and
`interrupt` is needed only to see what a failure or the next run does. The folder also records what was synced, because
a power failure keeps only that.
"""

import builtins
import errno
import fcntl
import gc
import io
import os
import shutil
import stat
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

PYTHON_CALLS = {"rename": 2, "replace": 2, "unlink": 1, "remove": 1, "rmdir": 1, "mkdir": 1, "chmod": 1, "chown": 1}
"""The functions of `os` that change files → their number of paths."""


class Killed(BaseException):
    """The process has ended before a step. Each later step raises it too, so that no handler cleans up."""


class Broken(OSError):
    """A step has failed without an effect."""

    def __init__(self) -> None:
        super().__init__(errno.EIO, "the test lets this step fail")


@dataclass(frozen=True)
class Interruption:
    step: str
    error: BaseException | None
    """What the interrupted call has raised."""


class Folder:
    """Methods take and return paths as the machine sees them, such as `/etc/kubernetes`."""

    def __init__(self, root: Path) -> None:
        root.mkdir()
        self.root = root.resolve()
        self.steps: list[str] = []
        """The command line of each step so far."""
        self._watchers: list[Callable[[str], object]] = []
        self._is_killed = False
        self._is_ignoring = False
        self._synced: dict[int, object] = {}
        """Inode → the content of a file, or the entries of a directory, at its last sync."""

    # Files

    def __truediv__(self, path: str) -> Path:
        return self.root / path.lstrip("/")

    def write(self, path: str, text: str = "", mode: int = 0o644) -> Path:
        """Creates missing directories for all users, whatever the umask of the tests is."""
        file = self / path
        self.make_directory(os.path.dirname(path))
        file.write_text(text)
        file.chmod(mode)
        return file

    def make_directory(self, path: str) -> Path:
        directory = self / path
        if not directory.exists():
            self.make_directory(os.path.dirname(path))
            directory.mkdir()
            directory.chmod(0o755)
        return directory

    def read(self, path: str) -> str | None:
        file = self / path
        return file.read_text() if file.exists() else None

    def read_tree(self, path: str = "/") -> dict[str, str]:
        """Returns the text of each file at or below the path."""
        return {self._name(file): _read(file).decode(errors="replace") for file in _list_files(str(self / path))}

    def find(self, text: str) -> list[str]:
        """Returns the files with exactly this text."""
        return sorted(path for path, content in self.read_tree().items() if content == text)

    def list_readable(self) -> set[str]:
        """Returns the files that the group or other users can reach and read."""
        found = (_list_files(str(self.root), rights) for rights in (stat.S_IRWXG, stat.S_IRWXO))
        return {self._name(file) for files in found for file in files}

    def has_private_files(self, path: str, *public: str) -> bool:
        """Returns whether only their owner has rights to the files at or below the path, whatever their directories allow.

        `public` has the endings of exceptions.
        """
        return not any(
            os.stat(file).st_mode & 0o077 for file in _list_files(str(self / path)) if not file.endswith(public)
        )

    def is_locked(self, path: str) -> bool:
        """Returns whether a process holds flock(2) on the file or directory."""
        descriptor = os.open(self / path, os.O_RDONLY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        finally:
            os.close(descriptor)
        return False

    def _name(self, file: str) -> str:
        return file.removeprefix(str(self.root))

    # Steps

    def begin_step(self, step: str) -> None:
        """Calls the watchers, which can raise Killed or Broken."""
        if self._is_killed:
            raise Killed
        step = step.replace(str(self.root), "")
        with self.ignoring_python():
            for watcher in self._watchers:
                watcher(step)
        self.steps.append(step)

    def require_inside(self, path: str, step: str) -> None:
        if not Path(os.path.realpath(path)).is_relative_to(self.root):
            pytest.fail(f"`{step}` would change {path}, which is outside of {self.root}")

    @contextmanager
    def watching(self, watcher: Callable[[str], object]) -> Iterator[None]:
        """Calls the watcher before each step of the block."""
        self._watchers.append(watcher)
        try:
            yield
        finally:
            self._watchers.remove(watcher)

    @contextmanager
    def always(self, check: Callable[[], object]) -> Iterator[None]:
        """Fails the test if the check returns false before a step of the block, or at its end."""

        def watch(step: str) -> None:
            if not check():
                pytest.fail(f"the condition is false between {self.steps[-3:]} and `{step}`")

        with self.watching(watch):
            yield
        watch("the end")

    @contextmanager
    def revealing_nothing(self, *public: str) -> Iterator[None]:
        """Fails the test if other users can read a further file at any moment. `public` has endings of exceptions."""
        before = self.list_readable()

        def watch(step: str) -> None:
            if revealed := [path for path in self.list_readable() - before if not path.endswith(public)]:
                pytest.fail(f"other users can read {revealed} between {self.steps[-3:]} and `{step}`")

        with self.watching(watch):
            yield
        watch("the end")

    def interrupt(
        self, call: Callable[[], object], fault: type[Killed | Broken], only: tuple[str, ...] = ("",)
    ) -> Iterator[Interruption]:
        """Runs the call with the fault at its first step, then from the same state at its second one, and so on.

        Yields after each run. `only` has the beginnings of the steps that count. The last run has no fault.
        """
        restore = self.save()
        for number in count():
            interruption = self._interrupt_once(call, fault, only, number)
            if interruption is None:
                assert number > 0, f"the call has no step that begins with {only}"
                return
            yield interruption
            restore()

    def _interrupt_once(
        self, call: Callable[[], object], fault: type[Killed | Broken], only: tuple[str, ...], number: int
    ) -> Interruption | None:
        counted: list[str] = []

        def raise_fault(step: str) -> None:
            if step.startswith(only) and len(counted) <= number:
                counted.append(step)
                if len(counted) > number:
                    self._is_killed = fault is Killed
                    raise fault

        error = None
        try:
            with self.watching(raise_fault):
                call()
        except (Killed, Exception) as raised:
            if len(counted) <= number:
                raise
            error = raised
        finally:
            self._is_killed = False
        return Interruption(counted[-1], error) if len(counted) > number else None

    def save(self) -> Callable[[], None]:
        """Returns a function that brings the present files back."""
        entries = [(path, path.lstat().st_mode, _read_entry(path)) for path in sorted(self.root.rglob("*"))]

        def restore() -> None:
            shutil.rmtree(self.root)
            self.root.mkdir()
            for path, mode, content in entries:
                if stat.S_ISLNK(mode):
                    path.symlink_to(os.fsdecode(content))
                    continue
                if stat.S_ISDIR(mode):
                    path.mkdir()
                else:
                    path.write_bytes(content)
                path.chmod(stat.S_IMODE(mode))

        return restore

    # Syncs

    def sync(self, path: str) -> None:
        """Records the state of a file or a directory. `path` is that of this host."""
        self._synced[os.stat(path).st_ino] = _read_state(path)

    def sync_all(self) -> None:
        for directory, _, _ in os.walk(self.root):
            self.sync(directory)
        for file in _list_files(str(self.root)):
            self.sync(file)

    def has_synced_content(self, path: str) -> bool:
        """Returns whether all files at or below the path are on the disk as they are now."""
        files = _list_files(str(self / path))
        return all(self._synced.get(os.stat(file).st_ino) == _read(file) for file in files)

    def has_synced_entries(self, path: str) -> bool:
        """Returns whether each new, renamed and removed name of the directory is on the disk."""
        return self._synced.get((self / path).stat().st_ino) == _read_state(str(self / path))

    # Python's changes

    @contextmanager
    def following_python(self) -> Iterator[None]:
        """Makes each change of a file by the calling thread a step. A sync is only recorded."""
        thread = threading.get_ident()
        collecting = ExitStack()

        def ignore_collection(phase: str, _details: dict[str, int]) -> None:
            """The garbage of an earlier test removes its temporary files at any time."""
            if threading.get_ident() != thread:
                return
            if phase == "start":
                collecting.enter_context(self.ignoring_python())
            else:
                collecting.close()

        def replace(owner: Any, name: str, follow: Callable[..., Any]) -> Any:
            real = getattr(owner, name)

            def call(*arguments: Any, **options: Any) -> Any:
                if threading.get_ident() != thread or self._is_ignoring:
                    return real(*arguments, **options)
                return follow(real, *arguments, **options)

            return patch.object(owner, name, call)

        with ExitStack() as stack:
            gc.callbacks.append(ignore_collection)
            stack.callback(gc.callbacks.remove, ignore_collection)
            stack.callback(os.umask, os.umask(0o022))
            stack.enter_context(patch.object(tempfile, "tempdir", str(self.make_directory("/tmp"))))
            stack.enter_context(patch.object(sys, "dont_write_bytecode", True))  # for late imports
            for name in PYTHON_CALLS:
                stack.enter_context(replace(os, name, self._follow_call))
            stack.enter_context(replace(os, "fsync", self._follow_sync))
            stack.enter_context(replace(os, "open", self._follow_descriptor))
            stack.enter_context(replace(io, "open", self._follow_open))
            stack.enter_context(replace(builtins, "open", self._follow_open))
            yield

    @contextmanager
    def ignoring_python(self) -> Iterator[None]:
        """Pauses `following_python`."""
        was_ignoring = self._is_ignoring
        self._is_ignoring = True
        try:
            yield
        finally:
            self._is_ignoring = was_ignoring

    def _follow_call(self, real: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        base = os.readlink(f"/proc/self/fd/{options['dir_fd']}") if options.get("dir_fd") else ""
        paths = [os.path.join(base, path) for path in arguments[: PYTHON_CALLS[real.__name__]]]
        if real.__name__ != "mkdir" or (os.path.isdir(os.path.dirname(paths[0])) and not os.path.exists(paths[0])):
            self._begin_python_step(real.__name__, *paths)
        return real(*arguments, **options)

    def _follow_sync(self, _real: Callable[..., Any], descriptor: int) -> None:
        path = f"/proc/self/fd/{descriptor}"
        self.begin_step(f"fsync {os.readlink(path)}")
        self.sync(path)

    def _follow_descriptor(self, real: Callable[..., Any], path: Any, flags: int, *rest: Any, **options: Any) -> Any:
        if flags & (os.O_WRONLY | os.O_RDWR) and path != os.devnull:
            self._begin_python_step("open", os.fspath(path))
        return real(path, flags, *rest, **options)

    def _follow_open(self, real: Callable[..., Any], path: Any, mode: str = "r", *rest: Any, **options: Any) -> Any:
        """A second step follows the call, because the file is then empty."""
        if isinstance(path, int) or not set(mode) & set("wax+"):
            return real(path, mode, *rest, **options)
        if not options.get("opener"):  # an opener calls `os.open`
            self._begin_python_step("open", os.fspath(path))
        stream = real(path, mode, *rest, **options)
        try:
            self.begin_step(f"write {os.fspath(path)}")
        except BaseException:
            stream.close()
            raise
        return stream

    def _begin_python_step(self, name: str, *paths: str) -> None:
        step = " ".join((name, *paths))
        for path in paths:
            self.require_inside(os.path.dirname(path) if name == "unlink" else path, step)
        self.begin_step(step)


def _list_files(path: str, rights: int = 0) -> Iterator[str]:
    """Yields the regular files at or below the path. With `rights`, only those that this class of users can read."""
    if not os.path.isdir(path):
        yield from [path] if os.path.isfile(path) else []
        return
    try:
        entries = [(entry.path, entry.stat(follow_symlinks=False).st_mode) for entry in os.scandir(path)]
    except FileNotFoundError:  # a transfer of a volume runs in the background
        return
    for name, mode in entries:
        if stat.S_ISDIR(mode) and (not rights or mode & rights & 0o111):
            yield from _list_files(name, rights)
        elif stat.S_ISREG(mode) and (not rights or mode & rights & 0o444):
            yield name


def _read(file: str) -> bytes:
    try:
        with io.FileIO(file) as stream:
            return stream.readall()
    except FileNotFoundError:  # a transfer of a volume runs in the background
        return b""


def _read_entry(path: Path) -> bytes:
    if path.is_symlink():
        return os.fsencode(path.readlink())
    return b"" if path.is_dir() else path.read_bytes()


def _read_state(path: str) -> object:
    if os.path.isdir(path):
        return {entry.name: entry.inode() for entry in os.scandir(path)}
    return _read(path)
