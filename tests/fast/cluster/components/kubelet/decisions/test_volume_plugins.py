"""Names of volume plugins in paths and metrics."""

import pytest

from k8sfromscratch.components.kubelet.decisions.volume_plugins import find_plugin


@pytest.mark.parametrize(
    ("source", "plugin"),
    [
        ({"name": "a"}, "kubernetes.io/empty-dir"),
        ({"name": "a", "emptyDir": None}, "kubernetes.io/empty-dir"),
        ({"name": "a", "persistentVolumeClaim": {"claimName": "a"}}, ""),
        ({"capacity": {"storage": "1Gi"}, "csi": {"driver": "x.example.com"}}, "kubernetes.io/csi:x.example.com"),
    ],
)
def test_plugins(source, plugin):
    assert find_plugin(source) == plugin
