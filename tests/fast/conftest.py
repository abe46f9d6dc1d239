"""The tests of `make test` need only Python: no root, and no other programs."""

from collections.abc import Generator

import pytest


@pytest.fixture(scope="session")
def needs() -> None:
    """Replaces the fixture of the other tiers, so that a test in the wrong folder fails on every machine."""
    pytest.fail("a test that needs root or a program belongs in tests/real", pytrace=False)


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    """Lets each worker of pytest-xdist begin at another file of a folder.

    In a fresh clone, pytest needs 14 s to compile the tests. In the same order, each worker would compile all of them.
    In different orders, a worker finds most of them in the cache.
    """
    report = yield
    worker = getattr(collector.config, "workerinput", None)
    if worker is not None and isinstance(collector, pytest.Directory):
        number = int(worker["workerid"].removeprefix("gw"))
        first = len(report.result) * number // worker["workercount"]
        report.result = report.result[first:] + report.result[:first]
    return report


@pytest.hookimpl(tryfirst=True)  # before other plugins reorder the tests
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Restores the order of the files, because pytest-xdist needs the same order in all workers."""
    if hasattr(config, "workerinput"):
        items.sort(key=lambda item: item.path.parts)
