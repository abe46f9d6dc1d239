"""Calls the function `MODULE.FUNCTION` of the tool with the keyword arguments on the standard input.

The last line of the output is the result as JSON. A failure prints its reason and ends with the exit code 1.
"""

import json
import sys
from importlib import import_module

from k8sfromscratch.machine_tool.errors import ToolError


def main(command: str) -> None:
    module, _, function = command.partition(".")
    try:
        result = getattr(import_module(f"{__package__}.{module}"), function)(**json.load(sys.stdin))
    except (ToolError, OSError) as error:
        raise SystemExit(str(error)) from None
    print(f"\n{json.dumps(result)}")
