"""Starts the program pyinfra as its own script does, but sooner.

gevent reads the entry points of all installed packages for each module that it patches, and pyinfra for each inventory.
This script reads them once. pyinfra 3.10 also looks for the source of all frames for each operation, but uses only their
files and line numbers. Here it gets only these. It also evaluates the types of its global arguments only once.
"""

import gc
import sys
import traceback
from functools import cache
from importlib import import_module, metadata
from types import FrameType
from typing import NamedTuple


class Place(NamedTuple):
    filename: str
    lineno: int


def list_frames() -> list[tuple[FrameType, int]]:
    return list(traceback.walk_stack(sys._getframe(1)))


def locate_frame(frame: FrameType) -> Place:
    return Place(frame.f_code.co_filename, frame.f_lineno)


gc.set_threshold(1_000_000)  # until `callbacks.attach`: the imports create many objects, and almost no garbage
installed = metadata.entry_points()
vars(metadata)["entry_points"] = installed.select
main = next(iter(installed.select(group="console_scripts", name="pyinfra"))).load()
vars(import_module("pyinfra.api.util")).update(stack=list_frames, getframeinfo=locate_frame)
arguments = vars(import_module("pyinfra.api.arguments"))
arguments["all_global_arguments"] = cache(arguments["all_global_arguments"])
deploy = sys.argv[2]
if deploy.startswith("k8sfromscratch."):
    import_module(deploy.rpartition(".")[0])  # pyinfra stores no compiled modules, so it would compile ours in each run
sys.exit(main())
