"""The fixtures of this folder."""

from pathlib import Path

import pytest

from tests.support.provisioner.clusters.fixtures import _remove_clusters_of_test, clusters

__all__ = ["_remove_clusters_of_test", "clusters"]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.path.is_relative_to(Path(__file__).parent) and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(3600))
