"""Runs a command of the real machine tool in this process, with its paths below a folder.

A new process would cost more than most commands. The tests of `machine_tool.packing` start the packed tool.
"""

import io
import json
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any
from unittest.mock import patch

from k8sfromscratch.machine_tool import (
    api,
    examination,
    facts,
    layout,
    main,
    members,
    objects,
    probe,
    releases,
    store,
    volumes,
)
from k8sfromscratch.machine_tool.api import Api
from tests.support.folder_machine.folder import Folder
from tests.support.folder_machine.system import Reply

TIMEOUT_FACTOR = 15
"""The time limits of the machine tool only end a hang, also on a busy host."""
USERS_OF_LAYOUT = (api, examination, facts, objects, probe, store, volumes)
RunProgram = Callable[[list[str], str], Reply]
"""Gets the words of a command and its standard input."""


def call_tool(folder: Folder, address: str, command: str, stdin: str, run_program: RunProgram) -> Reply:
    """`address` is the loopback address at which this machine's member of etcd listens."""
    if command.startswith("probe."):
        stdin = stdin.replace(layout.PKI, str(folder / layout.PKI))
    arguments = json.loads(stdin)
    if "file" in arguments:
        arguments["file"] = str(folder / arguments["file"])
    output = io.StringIO()
    with (
        _moving_paths(folder),
        patch.multiple(members, LOCAL=address, TIMEOUT_FACTOR=TIMEOUT_FACTOR),
        patch.object(examination, "TIMEOUT_FACTOR", TIMEOUT_FACTOR),
        patch.object(facts, "TIMEOUT_FACTOR", TIMEOUT_FACTOR),
        patch.object(Api, "request_text", _build_request(folder)),
        patch.object(subprocess, "run", _build_run(run_program)),
        patch.object(
            signal, "signal", lambda number, handler: folder.begin_step(f"signal {number.name} {handler.name}")
        ),
        patch.object(sys, "stdin", io.StringIO(json.dumps(arguments))),
        patch.object(sys, "stdout", output),
        folder.following_python(),
    ):
        try:
            main.main(command)
        except SystemExit as error:
            return Reply(1, output.getvalue(), f"{error}\n")
    return Reply(0, output.getvalue())


@contextmanager
def _moving_paths(folder: Folder) -> Iterator[None]:
    def move(value: Any) -> Any:
        if isinstance(value, tuple):
            return tuple(map(move, value))
        if isinstance(value, str | Path) and str(value).startswith("/"):
            return type(value)(folder / str(value))
        return value

    def move_constants(module: ModuleType) -> dict[str, Any]:
        constants = {name: value for name, value in vars(module).items() if name.isupper()}
        return {name: moved for name, value in constants.items() if (moved := move(value)) != value}

    moved_layout = SimpleNamespace(**vars(layout) | move_constants(layout))
    with ExitStack() as stack:
        for module in USERS_OF_LAYOUT:
            stack.enter_context(patch.object(module, "layout", moved_layout))
        for module in (members, releases):
            stack.enter_context(patch.multiple(module, **move_constants(module)))
        yield


def _build_request(folder: Folder) -> Callable[..., str | None]:
    """Each request that changes an object is a step."""
    request_text = Api.request_text

    def request(client: Api, method: str, path: str, *arguments: Any) -> str | None:
        if method != "GET":
            folder.begin_step(f"{method} {path}")
        return request_text(client, method, path, *arguments)

    return request


def _build_run(run_program: RunProgram) -> Callable[..., subprocess.CompletedProcess[Any]]:
    def run(words: Any, *, shell: bool = False, text: bool = False, **options: Any) -> subprocess.CompletedProcess[Any]:
        reply = run_program(["sh", "-c", words] if shell else list(words), options.get("input", ""))
        return subprocess.CompletedProcess(words, reply.code, reply.stdout if text else reply.stdout.encode(), "")

    return run
