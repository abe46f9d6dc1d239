"""Describes the metrics of the components from their source text, because most create them only when they start."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch import components
from k8sfromscratch.client import component_metrics
from scripts.pages.markdown import escape, format_code, format_table

COMPONENTS = Path(components.__path__[0])
METRIC_TYPES = ("counter", "gauge", "histogram")


@dataclass(frozen=True, order=True)
class Metric:
    name: str
    type: str
    description: str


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
                    assert isinstance(value, ast.Tuple)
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


def build_metrics() -> str:
    return "\n".join(
        f"## {component}\n\n"
        + format_table(
            ("metric", "type", "meaning"),
            ([format_code(each.name), each.type, escape(each.description)] for each in metrics),
        )
        for component, metrics in metrics_by_component().items()
    )
