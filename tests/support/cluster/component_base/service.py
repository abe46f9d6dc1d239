"""Helpers that several tests share. Subject: component base, service."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

PROGRAM = """
import asyncio, sys
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.component_base.flags import Flags, flag
from k8sfromscratch.component_base.service import StartError, run_service

class Example(Flags):
    mode: str = flag("serve", description="what the program does")

async def run(flags, env):
    match flags.mode:
        case "start-error":
            raise StartError("the file x is missing: make it")
        case "group":
            raise ExceptionGroup("tasks", [Fatal("one line")])
        case "fault":
            raise KeyError("ours")
        case "address":
            await asyncio.start_server(lambda r, w: None, "192.0.2.1", 1)
        case "ends":
            return
    try:
        print("up", flush=True)
        await asyncio.get_running_loop().create_future()
    finally:
        if flags.mode == "slow":
            print("ending", flush=True)
            await asyncio.get_running_loop().create_future()
        await asyncio.sleep(0.05)
        print("orderly end", flush=True)

sys.exit(run_service("example", Example, run))
"""


@pytest.fixture
def program(tmp_path: Path) -> list[str]:
    (tmp_path / "program.py").write_text(PROGRAM)
    return [sys.executable, str(tmp_path / "program.py")]


def finished(program: list[str], *argv: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*program, *argv], capture_output=True, text=True, timeout=30, env={**os.environ, **environment}
    )
