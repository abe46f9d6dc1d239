"""Lets the kernel reject each write outside of one folder, with Landlock (landlock(7)). It needs no privileges.

A restriction applies to one thread and to all processes that the thread starts, also as root. It cannot be lifted.
"""

import ctypes
import os
import struct
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

CREATE_RULESET, ADD_RULE, RESTRICT_SELF = 444, 445, 446
"""These system calls have the same numbers on all architectures."""
PR_SET_NO_NEW_PRIVS = 38
ASK_VERSION = 1
RULE_PATH_BENEATH = 1
VERSION_MIN = 2
"""Version 1 rejects each rename between two directories."""
WRITE_FILE = 1 << 1
CHANGE_DIRECTORIES = sum(1 << bit for bit in range(4, 14))
"""The rights to remove, create, link and rename all kinds of files."""
TRUNCATE, TRUNCATE_SINCE = 1 << 14, 3
SIGNALS, SCOPES_SINCE = 1 << 1, 6
_LIBC = ctypes.CDLL(None, use_errno=True)


def _call(number: int, *arguments: int | bytes | None) -> int:
    words = [ctypes.c_long(argument) if isinstance(argument, int) else argument for argument in arguments]
    result = _LIBC.syscall(ctypes.c_long(number), *words)
    if result < 0:
        raise OSError(ctypes.get_errno(), f"Landlock: {os.strerror(ctypes.get_errno())}")
    return int(result)


@cache
def read_version() -> int:
    """Returns the version of the kernel's Landlock, or 0 without it."""
    try:
        return _call(CREATE_RULESET, None, 0, ASK_VERSION) if sys.platform == "linux" else 0
    except OSError:
        return 0


def call_confined(folder: Path, function: Callable[[], T]) -> T:
    """Calls the function in a new thread that can write only below the folder and to /dev/null."""

    def call() -> T:
        _confine_thread(folder)
        return function()

    thread = ThreadPoolExecutor(1)
    try:
        return thread.submit(call).result()
    finally:
        thread.shutdown(wait=False)  # pytest's time limit must be able to end a hang


def _confine_thread(folder: Path) -> None:
    assert threading.get_native_id() != os.getpid(), "the restriction of the main thread would reach all later tests"
    file_rights = WRITE_FILE | (TRUNCATE if read_version() >= TRUNCATE_SINCE else 0)
    scopes = SIGNALS if read_version() >= SCOPES_SINCE else 0
    attributes = struct.pack("=QQQ", file_rights | CHANGE_DIRECTORIES, 0, scopes)
    ruleset = _call(CREATE_RULESET, attributes, len(attributes), 0)
    try:
        _allow(ruleset, folder, file_rights | CHANGE_DIRECTORIES)
        _allow(ruleset, Path(os.devnull), file_rights)
        _LIBC.prctl(PR_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0)))
        _call(RESTRICT_SELF, ruleset, 0)
    finally:
        os.close(ruleset)


def _allow(ruleset: int, path: Path, rights: int) -> None:
    descriptor = os.open(path, os.O_PATH)
    try:
        _call(ADD_RULE, ruleset, RULE_PATH_BENEATH, struct.pack("=Qi", rights, descriptor), 0)
    finally:
        os.close(descriptor)
