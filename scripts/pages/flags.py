"""Describes the flags of the components from their `Flags` classes."""

import importlib
import inspect
import re
from collections.abc import Iterator
from pathlib import Path

from k8sfromscratch import components
from k8sfromscratch.component_base.flags import Flags
from scripts.pages.markdown import escape, format_code, format_table

COMPONENTS = Path(components.__path__[0])
SUBCOMMANDS = {"AgentFlags": ".agent", "PkiFlags": " ensure", "RenewFlags": " renew"}
"""The word between the program and its flags, by the name of the `Flags` class."""


def find_flags() -> Iterator[tuple[str, type[Flags]]]:
    """Yields each program with its `Flags` class, sorted by the program's name."""
    for path in sorted(COMPONENTS.rglob("*.py")):
        if not re.search(r"^class \w+Flags\(", path.read_text(), re.MULTILINE):
            continue
        name = ".".join(path.relative_to(COMPONENTS).with_suffix("").parts)
        module = importlib.import_module(f"{components.__name__}.{name}")
        classes = [value for value in vars(module).values() if isinstance(value, type) and issubclass(value, Flags)]
        own = [value for value in classes if value.__module__ == module.__name__]
        for value in own:
            if not any(value in other.__bases__ for other in own):
                yield name.removesuffix(".config") + SUBCOMMANDS.get(value.__name__, ""), value


def build_flags() -> str:
    text = ""
    for program, flags in find_flags():
        documentation = inspect.cleandoc(flags.__doc__ or "") if "__doc__" in vars(flags) else ""
        rows = (
            [format_code(flag), format_code(default) if default is not None else "required", escape(meaning)]
            for flag, meaning, default in flags.describe()
        )
        text += (
            f"## {program}\n\n`python -m"
            f" {components.__name__}.{program}`\n\n{escape(documentation)}\n\n{format_table(('flag', 'default', 'meaning'), rows)}\n"
        )
    return text
