"""Helpers that several tests share. Subject: component base, watchdog."""

import os
import resource
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

PROGRAM = """
import asyncio, os, sys, uvloop
from k8sfromscratch.cli.main import main
from k8sfromscratch.embedded import late_imports
from k8sfromscratch.component_base import watchdog
from k8sfromscratch.component_base.flags import Flags
from k8sfromscratch.component_base.service import run_service

def spin_forever():
    print("stuck", flush=True)
    while True:
        pass

async def run(flags=None, env=None):
    assert "NOTIFY_SOCKET" not in os.environ
    await asyncio.to_thread(sys.stdin.readline)
    spin_forever()

watchdog.REACTION_S = 0.1
if sys.argv[1] == "kfs up":
    late_imports.import_late_modules = run
    sys.exit(main(["up", "--port=0", "--nodes=0"]))
loop = {"uvloop": uvloop.new_event_loop, "asyncio": asyncio.new_event_loop}[sys.argv[1]]
sys.exit(run_service("example", Flags, run, [], new_event_loop=loop))
"""


@contextmanager
def start(kind: str, **environment: str) -> Iterator[subprocess.Popen[str]]:
    pipe = subprocess.PIPE
    command = [sys.executable, "-c", PROGRAM, kind]
    with subprocess.Popen(
        command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, env=os.environ | environment
    ) as run:
        try:
            resource.prlimit(run.pid, resource.RLIMIT_CORE, (0, 0))
            yield run
        finally:
            run.kill()


def block_loop(process: subprocess.Popen[str]) -> None:
    assert process.stdin is not None and process.stdout is not None
    print(file=process.stdin, flush=True)
    assert "stuck\n" in iter(process.stdout.readline, "")
