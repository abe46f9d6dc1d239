"""Automatic compaction with a virtual clock."""

import pytest

from k8sfromscratch.components.etcd.config import EtcdFlags
from tests.support.cluster.etcd.compactor import compacted


def test_mode_revision_compacts_every_five_minutes() -> None:
    engine = compacted("revision", 100, 1000)
    assert engine.asked == [pytest.approx(at - 100, abs=2) for at in (300, 600, 900)]


def test_mode_periodic_compacts_revisions_older_than_the_retention() -> None:
    engine = compacted("periodic", 600.0, 2000)
    assert engine.asked == [pytest.approx(at - 600, abs=65) for at in (660, 1260, 1860)]


def test_failed_compaction_is_retried() -> None:
    engine = compacted("periodic", 600.0, 1000, busy_until=800)
    assert len(engine.asked) == 1 and engine.asked[0] == pytest.approx(240, abs=65)


@pytest.mark.parametrize(
    ("mode", "text", "retention"),
    [("periodic", "2", 7200), ("periodic", "1m30s", 90), ("revision", "1000", 1000), ("periodic", "0", 0)],
)
def test_formats_of_the_retention(mode: str, text: str, retention: float) -> None:
    assert EtcdFlags.parse(["--auto-compaction-mode", mode, "--auto-compaction-retention", text]).retention == retention
