"""The fields of a volume cannot become options of `mount`."""

import asyncio

import pytest

from k8sfromscratch.components.kubelet.volumes.nfs_volumes import NfsVolumes
from k8sfromscratch.core.containers.environment import ConfigError


def test_an_nfs_server_cannot_be_an_option_of_mount(tmp_path):
    with pytest.raises(ConfigError, match="is not a host name or an IP address"):
        asyncio.run(NfsVolumes(tmp_path).set_up("u1", "v", {"server": "--help", "path": "/srv"}))
