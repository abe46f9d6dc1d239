"""docs/benchmarks.md shows the result files, and `make bench` accepts only results of one commit."""

import html
import importlib
import subprocess
from pathlib import Path
from types import ModuleType
from unittest.mock import Mock

import pytest

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture
def page(monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    monkeypatch.syspath_prepend(ROOT / "benchmarks")
    return importlib.import_module("reporting.page")


def test_the_page_and_its_plots_show_the_result_files(page: ModuleType) -> None:
    results = page.load_results(ROOT)
    assert (ROOT / "docs/benchmarks.md").read_text() == page.render(results), "`make bench` writes this page"
    for path, _, ratios in page.list_plots(results):
        plot = html.unescape((ROOT / "docs" / path).read_text())
        assert [label for label, ratio in ratios.items() if label not in plot or f">{ratio:.2f}<" not in plot] == []


@pytest.mark.parametrize(("unit", "is_missed"), [("/s", False), ("s", True)])
def test_the_goal_of_a_rate_is_a_minimum(page: ModuleType, unit: str, is_missed: bool) -> None:
    for goal in ({"ratio": 2}, {"limit": 4}):
        assert page.Row("a", "a", unit, ours=5, peer=2, **goal).is_missed == is_missed


def test_results_last_until_the_product_changes(
    page: ModuleType, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def commit() -> None:
        for words in ("init", "add .", "-c user.name=a -c user.email=a@example.org commit --no-gpg-sign -m a"):
            subprocess.run(["git", *words.split()], cwd=tmp_path, check=True, capture_output=True)

    run = importlib.import_module("reporting.run")
    for name in ("deploy.py", "docs/benchmarks.md", "benchmarks/bench_lab.py", "benchmarks/bench_kubelet.py"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    commit()
    assert not run.update(tmp_path, "lab"), "it has reported no rows"

    values = iter((11, 12))
    monkeypatch.setattr(run, "measure", lambda *_: [{"figure": "a", "label": "a", "unit": "s", "ours": next(values)}])
    assert run.update(tmp_path, "lab")
    commit()
    assert run.update(tmp_path, "lab")
    page.write(tmp_path)
    assert "| a, s | 11 |" in (tmp_path / "docs/benchmarks.md").read_text()

    (tmp_path / "deploy.py").write_text("changed")
    with pytest.raises(SystemExit, match="Commit these changes"):
        page.write(tmp_path)
    commit()
    with pytest.raises(SystemExit, match="has changed since"):
        page.write(tmp_path)
    assert run.update(tmp_path, "kubelet")
    with pytest.raises(SystemExit, match="different commits"):
        page.write(tmp_path)


def test_a_long_benchmark_names_its_own_commit(page: ModuleType) -> None:
    results = page.load_results(ROOT)
    results["failover"] |= {"commit": "0123abcd", "rows": [page.Row("a", "a", "s", ours=2, peer=50)]}
    head, _, section = page.render(results).partition("## The failure of a machine")
    assert "0123abcd" not in head and "commit 0123abcd" in section
    assert "| a, s | 2 | 50 | 0.04 |" in section


def test_a_peer_that_fails_loses_only_the_figures_of_its_phase(
    page: ModuleType, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    bench = importlib.import_module("bench_apiserver")

    def generate_load(cluster: object, phase: str, count: int, pods: int) -> dict[str, float]:
        if phase == "watch":
            raise bench.PhaseFailed("watch: the server has ended watches")
        return {"per_s": 5, "count": count}

    monkeypatch.setattr(bench, "generate_load", generate_load)
    monkeypatch.setattr(bench, "_wrk", lambda *_: {"per_s": 5, "count": 1})
    cluster, size = Mock(cpu_s=lambda: (0, 0), rss_mb=lambda: 1), bench.Size(1, 1, 1, 1, 1, 1)
    figures = bench.measure(cluster, size, may_fail=True)
    assert (figures["create_per_s"], "watch_per_s" in figures) == (5, False)
    assert "the server has ended watches" in capsys.readouterr().err
    assert bench.medians_of([figures, figures | {"watch_per_s": 7}])["watch_per_s"] == 7
    with pytest.raises(bench.PhaseFailed):
        bench.measure(cluster, size)
