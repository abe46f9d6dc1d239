"""Fixtures for programs that run from the manifests and charts of their publishers (`make published`).

    sudo make published FILES=../published

The tests create clusters with the lines of the guides. The folder needs:

- the files that the guides name, such as `calico-vxlan.yaml`, and the unpacked charts `cilium` and `cert-manager`
- `prometheus-operator.yaml`, which is the `bundle.yaml` of its release, and `fluentd-daemonset-forward.yaml`

To use other images, add a folder `registries` as for that setting, and files such as `cilium.values.yaml`.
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
