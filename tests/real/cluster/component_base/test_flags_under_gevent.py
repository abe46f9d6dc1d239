"""pyinfra parses the components' flags after gevent has patched the standard library. Therefore the flags must not
import modules that contain an event loop.
"""

import subprocess
import sys

PROGRAM = """
import importlib, pathlib, sys
import k8sfromscratch
found = sorted(pathlib.Path(k8sfromscratch.__path__[0], "components").glob("*/config.py"))
for path in found:
    importlib.import_module(f"k8sfromscratch.components.{path.parent.name}.config")
print(len(found), *sorted({"aiohttp", "asyncio", "grpc", "uvloop"} & set(sys.modules)))
"""


def test_flags_import_no_event_loop() -> None:
    count, *loops = subprocess.run(
        [sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True
    ).stdout.split()
    assert int(count) >= 8 and loops == []
