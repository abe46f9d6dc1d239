"""The start of a cluster: what it imports, writes and waits for. These numbers determine how long it takes."""

import asyncio
import random
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.component_base.clock import Env, LoopClock
from k8sfromscratch.component_base.virtual_time.network import NetworkedLoop
from k8sfromscratch.core.protocols.etcd.types import RangeOp
from k8sfromscratch.embedded.cluster import Settings, cluster
from k8sfromscratch.embedded.late_imports import PACKAGES, import_workers

EPOCH = datetime(2026, 1, 1, tzinfo=UTC)
WRITES_MAX = 205
"""A start makes 197 writes. Nearly all create default objects."""


def test_command_line_imports_no_component_for_its_help() -> None:
    code = "import sys; from k8sfromscratch.cli.main import build_parser; build_parser().format_help(); print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True).stdout.split()
    components = {
        f"k8sfromscratch.{name}" for name in ("api", "client", "components", "core", "embedded", "component_base")
    }
    assert sorted(set(loaded) & {"asyncio", "ssl", *PACKAGES, *components}) == []


def test_start_waits_for_no_timer_and_writes_each_object_once(tmp_path: Path) -> None:
    async def start() -> None:
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        env = Env(LoopClock(EPOCH), random.Random(0))
        async with cluster(Settings(tmp_path, "token", nodes=0), env) as running:
            assert loop.time() == started_s, "the start waited for a timer"
            writes = (await running.storage.range(RangeOp(b"/"))).revision - 1
            assert writes <= WRITES_MAX

    with asyncio.Runner(loop_factory=lambda: NetworkedLoop(0)) as runner:
        runner.run(start())


def test_a_further_cluster_does_not_pause_for_imports() -> None:
    asyncio.run(import_workers())
    assert list(import_workers().__await__()) == []
