"""Starts the program pyinfra as its own script does, but sooner.

gevent reads the entry points of all installed packages for each module that it patches, and pyinfra for each inventory.
This script reads them once. `python -m pyinfra` would be even slower: pyinfra 3.10 looks for the source of all frames for
each operation, and `-m` adds two frames without a source.
"""

import gc
import sys
from importlib import import_module, metadata

gc.set_threshold(100_000)  # the imports create many objects, and almost no garbage
installed = metadata.entry_points()
vars(metadata)["entry_points"] = installed.select
main = next(iter(installed.select(group="console_scripts", name="pyinfra"))).load()
deploy = sys.argv[2]
if deploy.startswith("k8sfromscratch."):
    import_module(deploy.rpartition(".")[0])  # pyinfra stores no compiled modules, so it would compile ours in each run
sys.exit(main())
