"""The generated reference lists every metric that a running component serves."""

import re
import ssl
import urllib.request
from pathlib import Path

from scripts.pages.commands import build_commands
from scripts.pages.flags import find_flags
from scripts.pages.metrics import find_metrics, metrics_by_component
from tests.support.programs.etcd_process import EtcdProcess
from tests.support.programs.kfs_process import kfs_up


def test_the_three_forms_of_a_definition_are_found() -> None:
    source = """
Counter("a_b", "Calls", registry=registry)
prometheus.GaugeMetricFamily("a_c", "Now", labels=[])
counters: dict[str, tuple[str, float]] = {"a_d_total": ("Done", 1 + 1)}
text = "# TYPE a_e gauge"
print("no", "metric")
"""
    found = {(metric.name, metric.type, metric.description) for metric in find_metrics(source)}
    assert found == {
        ("a_b_total", "counter", "Calls"),
        ("a_c", "gauge", "Now"),
        ("a_d_total", "counter", "Done"),
        ("a_e", "gauge", ""),
    }


def test_every_command_is_listed_with_its_arguments() -> None:
    text = build_commands()
    for heading in ("kfs up", "kfs status", "kfs why", "kfs what-if", "kfs image load"):
        assert f"## {heading}\n" in text
    assert "| `-f, --filename` | manifest of pods" in text
    assert "(default: 127.0.0.1)" in text


def test_each_table_of_flags_has_its_own_command() -> None:
    commands = [command for command, _ in find_flags()]
    assert len(commands) == len(set(commands)) and {"pki ensure", "pki renew"} <= set(commands)


def served_metrics(url: str | urllib.request.Request, **options: object) -> set[tuple[str, str]]:
    with urllib.request.urlopen(url, **options) as answer:
        served = re.findall(r"^# TYPE (\w+) (\w+)$", answer.read().decode(), re.MULTILINE)
    # The client library adds a gauge `…_created` to each counter and histogram, and metrics of the process.
    return {
        (name, kind)
        for name, kind in served
        if not name.endswith("_created") and not name.startswith(("process_", "python_"))
    }


def listed_metrics(component: str) -> set[tuple[str, str]]:
    return {(metric.name, metric.type) for metric in metrics_by_component()[component]}


def test_every_metric_of_a_running_apiserver_is_listed(tmp_path: Path) -> None:
    with kfs_up(tmp_path) as up:
        context = ssl.create_default_context(cadata=up.certificate_authority.decode())
        request = urllib.request.Request(f"{up.server}/metrics", headers={"Authorization": f"Bearer {up.token}"})
        served = served_metrics(request, context=context)
    assert ("apiserver_request_total", "counter") in served
    assert served - listed_metrics("apiserver") == set()


def test_every_metric_of_a_running_etcd_is_listed(tmp_path: Path) -> None:
    with EtcdProcess(tmp_path / "data") as etcd:
        served = served_metrics(f"http://{etcd.endpoint}/metrics")
    assert ("etcd_server_id", "gauge") in served
    assert served - listed_metrics("etcd") == set()
