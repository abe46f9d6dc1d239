"""The start of a cluster: what it imports, writes and waits for. These numbers determine how long it takes."""

import asyncio
import json
import random
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.component_base.clock import Env, LoopClock
from k8sfromscratch.component_base.virtual_time.network import NetworkedLoop
from k8sfromscratch.core.etcd.mvcc.types import RangeOp
from k8sfromscratch.embedded.cluster import Settings, cluster
from k8sfromscratch.embedded.late_imports import MODULES, PACKAGES, WORKERS

EPOCH = datetime(2026, 1, 1, tzinfo=UTC)
OWN_MODULES_MAX = 392
"""`kfs up` imports 392 modules of this project. If a change needs more, import those that the first request does not need
in the functions that use them.
"""
OWN_DATACLASSES = ["Env", "Level", "Queue", "RequestHandler", "Ticket", "Watcher", "_Charge"]
"""The other classes of values are records, because defining a dataclass takes ten times as long (`api.records`)."""
WRITES_MAX = 205
"""A start makes 197 writes. Nearly all create default objects."""

START = """
import json, sys, types
from k8sfromscratch.cli import main
from k8sfromscratch.tools import up

async def serve(arguments, folder, named):
    from k8sfromscratch.embedded.cluster import Settings, cluster
    from k8sfromscratch.component_base.clock import Env

    async with cluster(Settings(folder, "token"), Env()):
        own = [module for name, module in sys.modules.items() if name.startswith("k8sfromscratch")]
        classes = {each for module in own for each in vars(module).values() if isinstance(each, type)}
        compiled = [each.__name__ for each in classes if vars(each).get("__dataclass_params__", NONE).init]
        print(json.dumps([sorted(sys.modules), sorted(compiled)]))

NONE = types.SimpleNamespace(init=False)
up._serve = serve
sys.exit(main.main(["up"]))
"""
"""Runs `kfs up` until the cluster is ready. Prints the loaded modules and the classes that `@dataclass` has created."""


def test_start_imports_no_module_that_can_be_imported_later() -> None:
    output = subprocess.run([sys.executable, "-c", START], check=True, capture_output=True).stdout
    modules, dataclasses = json.loads(output)
    assert sorted(set(modules) & {*WORKERS, *MODULES, *PACKAGES}) == []
    assert len([name for name in modules if name.startswith("k8sfromscratch")]) <= OWN_MODULES_MAX
    assert dataclasses == OWN_DATACLASSES, "use @record instead of @dataclass"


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
