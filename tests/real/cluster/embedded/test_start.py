"""The start of a cluster: what it imports, writes and waits for. These numbers determine how long it takes."""

import json
import subprocess
import sys

from k8sfromscratch.embedded.late_imports import MODULES, PACKAGES, WORKERS

OWN_MODULES_MAX = 414
"""`kfs up` imports 414 modules of this project. If a change needs more, import those that the first request does not need
in the functions that use them.
"""
OWN_DATACLASSES = ["Env", "Level", "Queue", "RequestHandler", "Ticket", "Watcher", "_Charge"]
"""The other classes of values are records, because defining a dataclass takes ten times as long (`common.records`)."""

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
