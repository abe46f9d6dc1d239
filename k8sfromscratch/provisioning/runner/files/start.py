"""Starts the program pyinfra as its own script does, but sooner.

gevent reads the entry points of all installed packages for each module that it patches, and pyinfra for each inventory.
This script reads them once. pyinfra 3.10 also looks for the source of all frames for each operation, but uses only their
line numbers. Here it gets the frames without their source.
"""

import gc
import inspect
import sys
from functools import partial
from importlib import import_module, metadata

gc.set_threshold(1_000_000)  # until `callbacks.attach`: the imports create many objects, and almost no garbage
installed = metadata.entry_points()
vars(metadata)["entry_points"] = installed.select
main = next(iter(installed.select(group="console_scripts", name="pyinfra"))).load()
for reader in (inspect.stack, inspect.getframeinfo):
    vars(import_module("pyinfra.api.util"))[reader.__name__] = partial(reader, context=0)
deploy = sys.argv[2]
if deploy.startswith("k8sfromscratch."):
    import_module(deploy.rpartition(".")[0])  # pyinfra stores no compiled modules, so it would compile ours in each run
sys.exit(main())
