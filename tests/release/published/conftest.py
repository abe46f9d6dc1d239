"""Fixtures for programs that run from the manifests and charts of their publishers (`make published`).

`KFS_PUBLISHED` names a folder with these files. If it has a folder `registries`, the nodes get their images as that
setting describes.
"""

import os
from pathlib import Path

import pytest

from tests.support.provisioner.clusters.fixtures import _remove_clusters_of_test, clusters
from tests.support.published import Published
from tests.support.requirements import skip_or_fail

__all__ = ["_remove_clusters_of_test", "clusters"]


@pytest.fixture(scope="session")
def published() -> Published:
    if not os.environ.get("KFS_PUBLISHED"):
        skip_or_fail("a folder with published manifests and charts in KFS_PUBLISHED")
    return Published(Path(os.environ["KFS_PUBLISHED"]).absolute())
