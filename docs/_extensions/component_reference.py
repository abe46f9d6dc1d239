"""Sphinx directives that generate reference pages from the code: `kfs-commands`, `component-flags`,
`component-metrics`, `cluster-settings` and `roles`.

The flags come from the `Flags` classes of the components. The metrics come from the source text, because most
components create them only when they start.
"""

import argparse
import ast
import importlib
import inspect
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from docutils import nodes
from pydantic.fields import FieldInfo
from pydantic_core import PydanticUndefined
from sphinx.application import Sphinx
from sphinx.util.docutils import SphinxDirective

from k8sfromscratch import components, deploy, tasks
from k8sfromscratch.cli.main import COMMANDS, build_parser
from k8sfromscratch.client import component_metrics
from k8sfromscratch.component_base.flags import Flags
from k8sfromscratch.provisioning.cluster.deployment import Procedure
from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.model.host_data import HostData
from k8sfromscratch.provisioning.model.sections.addons import Addons
from k8sfromscratch.provisioning.model.sections.alerts import Alerts, Mail
from k8sfromscratch.provisioning.model.sections.fence import Fence
from k8sfromscratch.provisioning.model.sections.manifests import Source
from k8sfromscratch.provisioning.model.sections.storage import S3, Backups, ExternalEtcd
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.providers.pools import ExtraDisk, MachineNetwork, MachinePool
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

COMPONENTS = Path(components.__path__[0])
METRIC_TYPES = ("counter", "gauge", "histogram")
SUBCOMMANDS = {"AgentFlags": ".agent", "PkiFlags": " ensure", "RenewFlags": " renew"}
"""The word between the program and its flags, by the name of the `Flags` class."""
SECTIONS = {
    "`addons`": Addons,
    "`alerts`": Alerts,
    "`alerts.mail`": Mail,
    "`backups`": Backups,
    "`backups.s3`": S3,
    "`external_etcd`": ExternalEtcd,
    "An entry of `manifests`": Source,
    "The lab's `pools.NAME`": MachinePool,
    "The lab's `extra_disks.NAME`": ExtraDisk,
    "The lab's `machine_network`": MachineNetwork,
    "The `fence` of your own machine": Fence,
}
"""The settings that have fields of their own, by their heading."""


@dataclass(frozen=True, order=True)
class Metric:
    name: str
    type: str
    description: str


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


def find_metrics(source: str) -> Iterator[Metric]:
    """Yields the metrics that a module defines. A definition has one of three forms:

    - a call such as `Counter("name", "description", …)`;
    - a dictionary `counters` or `gauges` of the form `{"name": ("description", value)}`;
    - a line `# TYPE name counter` of Prometheus's text format.
    """
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(args=[ast.Constant(value=str(name)), ast.Constant(value=str(text)), *_]):
                function = ast.unparse(node.func).rsplit(".", 1)[-1].removesuffix("MetricFamily")
                if function in METRIC_TYPES:  # functions of `core.telemetry.metrics.exposition`
                    yield Metric(name, function, text)
                elif function.lower() in METRIC_TYPES:
                    yield _metric(name, function.lower(), text)
            case ast.AnnAssign(
                target=ast.Name(id="counters" | "gauges" as kind), value=ast.Dict(keys=keys, values=values)
            ):
                for key, value in zip(keys, values, strict=True):
                    yield _metric(ast.literal_eval(key), kind.removesuffix("s"), ast.literal_eval(value.elts[0]))
            case ast.Constant(value=str(text)):
                for name, kind in re.findall(r"^# TYPE (\w+) (\w+)$", text, re.MULTILINE):
                    yield _metric(name, kind, "")


def _metric(name: str, kind: str, description: str) -> Metric:
    """The client library appends `_total` to the names of counters."""
    return Metric(f"{name.removesuffix('_total')}_total" if kind == "counter" else name, kind, description)


def metrics_by_component() -> dict[str, list[Metric]]:
    """Returns the metrics of each component. Those of `component_metrics` belong to all components that import it."""
    shared = set(find_metrics(Path(component_metrics.__file__).read_text()))
    found: dict[str, set[Metric]] = {}
    for path in sorted(COMPONENTS.rglob("*.py")):
        source = path.read_text()
        metrics = found.setdefault(path.relative_to(COMPONENTS).parts[0], set())
        metrics.update(find_metrics(source))
        if f"from {component_metrics.__name__} import" in source:
            metrics.update(shared)
    return {component: sorted(metrics) for component, metrics in found.items() if metrics}


def _table(titles: Iterable[str], rows: Iterable[Iterable[str]]) -> str:
    """A Markdown table. Angle brackets and pipes in the cells appear as they are."""
    titles = list(titles)
    lines = [titles, ["---"] * len(titles), *([cell.replace("|", r"\|") for cell in row] for row in rows)]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines) + "\n\n"


def _code(text: str) -> str:
    return f"`{text}`" if text else ""


class GeneratedDirective(SphinxDirective):
    """Parses the Markdown that `markdown` returns, as if it were part of the page."""

    markdown: ClassVar[staticmethod]

    def run(self) -> list[nodes.Node]:
        return self.parse_text_to_nodes(self.markdown(), allow_section_headings=True)


def find_commands(parser: argparse.ArgumentParser) -> Iterator[tuple[str, str, argparse.ArgumentParser]]:
    """Yields the words of each command, its description, and its parser. Commands with subcommands are left out."""
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            descriptions = {choice.dest: choice.help or "" for choice in action._choices_actions}
            for name, command in action.choices.items():
                inner = list(find_commands(command))
                yield from inner or [(command.prog, descriptions.get(name, ""), command)]


def commands_markdown() -> str:
    text = ""
    for words, description, command in find_commands(build_parser(COMMANDS)):
        formatter = command._get_formatter()
        rows = (
            [
                _code(", ".join(action.option_strings) or str(action.metavar or action.dest)),
                _escape(formatter._expand_help(action) if action.help else ""),
            ]
            for action in command._actions
            if action.dest != "help"
        )
        table = _table(("argument", "meaning"), rows) if len(command._actions) > 1 else ""
        text += f"## {words}\n\n{_escape(description[:1].upper() + description[1:])}.\n\n{table}"
    return text


def flags_markdown() -> str:
    text = ""
    for program, flags in find_flags():
        documentation = (flags.__doc__ or "").strip() if "__doc__" in vars(flags) else ""
        rows = (
            [_code(flag), _code(default) if default is not None else "required", _escape(meaning)]
            for flag, meaning, default in flags.describe()
        )
        text += (
            f"## {program}\n\n`python -m"
            f" {components.__name__}.{program}`\n\n{_escape(documentation)}\n\n{_table(('flag', 'default', 'meaning'), rows)}"
        )
    return text


def metrics_markdown() -> str:
    return "".join(
        f"## {component}\n\n"
        + _table(
            ("metric", "type", "meaning"),
            ([_code(each.name), each.type, _escape(each.description)] for each in metrics),
        )
        for component, metrics in metrics_by_component().items()
    )


def settings_markdown() -> str:
    """The settings of every cluster, those of the lab, and those of your own machines, each in a section."""
    shared = ClusterSettings.model_fields
    text = f"## Every cluster\n\n{_settings_table(shared, has_variables=True)}"
    for title, model in (("The lab", ClusterSpec), ("Your own machines", OwnMachines)):
        own = {
            name: field
            for name, field in model.model_fields.items()
            if name in model.__annotations__ or name not in shared
        }
        text += f"\n## {title}\n\n{_settings_table(own, has_variables=model is ClusterSpec)}"
    for title, section in SECTIONS.items():
        text += f"\n## {title}\n\n{_settings_table(section.model_fields, has_variables=False)}"
    return text


def _settings_table(fields: Mapping[str, FieldInfo], has_variables: bool) -> str:
    rows = (
        [
            _code(name),
            *([_code(f"LAB_{name.upper()}")] if has_variables else []),
            "" if field.default in (PydanticUndefined, None, "", [], {}, Addons()) else _code(str(field.default)),
            field.description or "",
        ]
        for name, field in fields.items()
    )
    return _table(("field", *(["variable of the lab"] if has_variables else []), "default", "meaning"), rows)


def roles_markdown() -> str:
    """The derived host data, and the roles, procedures and tasks with their docstrings."""
    derived = [[_code(name), field.description] for name, field in HostData.model_fields.items() if field.description]
    text = "## Data that the roles find out\n\n" + _table(("data", "default"), derived) + "## Roles\n\n"
    for name, role in vars(deploy).items():
        if hasattr(role, "deploy_name"):
            text += f"### {name}\n\n`from {role.__module__} import {name}`\n\n{inspect.getdoc(role)}\n\n"
    steps = [
        [_code(name), _escape(each.title.rpartition(" | ")[2])]
        for name, each in vars(deploy).items()
        if isinstance(each, Procedure)
    ]
    text += "## Procedures\n\n" + _table(("procedure", "step"), steps) + "## Tasks\n\n"
    for name, task in inspect.getmembers(tasks, inspect.isfunction):
        if task.__module__ == tasks.__name__ and not name.startswith("_"):
            arguments = "".join(f" {each}=…" for each in inspect.signature(task).parameters)
            text += (
                f"### {name}\n\n`pyinfra INVENTORY {tasks.__name__}.{name}{arguments}`\n\n{inspect.getdoc(task)}\n\n"
            )
    return text


def _escape(text: str) -> str:
    """Descriptions are plain text: Markdown must not interpret their characters."""
    return re.sub(r"([\\*_<>\[\]{}$])", r"\\\1", text)


class CommandsDirective(GeneratedDirective):
    markdown = staticmethod(commands_markdown)


class FlagsDirective(GeneratedDirective):
    markdown = staticmethod(flags_markdown)


class MetricsDirective(GeneratedDirective):
    markdown = staticmethod(metrics_markdown)


class SettingsDirective(GeneratedDirective):
    markdown = staticmethod(settings_markdown)


class RolesDirective(GeneratedDirective):
    markdown = staticmethod(roles_markdown)


def setup(app: Sphinx) -> dict[str, bool]:
    app.add_directive("kfs-commands", CommandsDirective)
    app.add_directive("component-flags", FlagsDirective)
    app.add_directive("component-metrics", MetricsDirective)
    app.add_directive("cluster-settings", SettingsDirective)
    app.add_directive("roles", RolesDirective)
    return {"parallel_read_safe": True, "parallel_write_safe": True}
