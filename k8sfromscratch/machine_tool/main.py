"""Calls the function `MODULE.FUNCTION` of the tool with the keyword arguments on the standard input.

The last line of the output is the result as JSON. A failure prints its reason and ends with the exit code 1.
"""

import json
import subprocess
import sys
from importlib import import_module
from typing import Any

from k8sfromscratch.machine_tool.errors import Killed, ToolError


def main(command: str) -> None:
    module, _, function = command.partition(".")
    try:
        result = getattr(import_module(f"{__package__}.{module}"), function)(**json.load(sys.stdin))
    except (ToolError, OSError) as error:
        raise SystemExit(str(error)) from None
    print(f"\n{json.dumps(result)}")


def call_in_child(command: str, **arguments: Any) -> Any:
    """Calls a function in another process, because a library can end it with a signal. Raises ToolError."""
    program = f"import sys; sys.path[:] = {sys.path!r}; from {__name__} import main; main({command!r})"
    done = subprocess.run(
        [sys.executable, "-I", "-c", program], input=json.dumps(arguments), capture_output=True, text=True
    )
    if done.returncode:
        raise (Killed if done.returncode < 0 else ToolError)(f"{command} has ended with the code {done.returncode}")
    return json.loads(done.stdout.splitlines()[-1])
