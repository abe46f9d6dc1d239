"""`--help` of each component: it prints the flags without importing the component."""

import importlib
import re
from pathlib import Path

from k8sfromscratch import components
from k8sfromscratch.component_base.flag_fields import build_validator
from k8sfromscratch.component_base.flags import Flags, _value
from tests.support.cluster.component_names import COMPONENTS


def test_each_deferred_import_names_the_program_of_its_component() -> None:
    """mypy cannot check these, because the name of the module is a string."""
    mains = [path for path in Path(components.__file__).parent.glob("*/__main__.py") if "defer_" in path.read_text()]
    assert mains
    for main in mains:
        assert f'defer_import("{components.__name__}.{main.parent.name}.app")' in main.read_text()
        program = re.search(r'def run\(\s*flags: "?(\w+)"?,\s*env: Env\b', main.with_name("app.py").read_text())
        assert program and f"class {program[1]}(" in main.with_name("config.py").read_text(), main


def test_each_shown_default_parses_to_the_default() -> None:
    root = Path(components.__file__).parent
    modules = [".".join(path.relative_to(root).with_suffix("").parts) for path in root.rglob("config.py")]
    values = [
        value for name in modules for value in vars(importlib.import_module(f"{components.__name__}.{name}")).values()
    ]
    classes = {value for value in values if isinstance(value, type) and issubclass(value, Flags)}
    assert len(classes) > len(COMPONENTS)
    for flags in classes:
        for (flag, _, shown), field in zip(flags.describe(), flags.fields.values(), strict=True):
            if shown is not None:
                parsed = build_validator(field).validate_python({field.name: _value(field.type, flag, [shown])})
                assert parsed == {field.name: field.metadata["default"]}, flag
