"""Automatic compaction with a virtual clock."""

import pytest

from tests.support.cluster.etcd.compactor import compacted


def test_long_retention_is_compacted_every_hour() -> None:
    engine = compacted("periodic", 3 * 3600.0, 5 * 3600)
    assert engine.asked == [pytest.approx(at - 3 * 3600, abs=365) for at in (3 * 3600 + 360, 4 * 3600 + 360)]
