"""containerd reads our settings of registries."""

import subprocess
from collections.abc import Callable
from pathlib import Path

from k8sfromscratch.provisioning.files import render


def test_containerd_reads_the_directories(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("containerd")
    values = {"pause_image": "pause", "timeout_factor": 1, "cgroup_driver": "cgroupfs", "plugins": "/usr/lib/cni"}
    text = render("containerd/config.toml.j2", registries="/a:/b", crun="", base_spec="", beside=None, **values)
    (tmp_path / "config.toml").write_text(text)
    command = ["containerd", "--config", tmp_path / "config.toml", "config", "dump"]
    assert 'config_path = "/a:/b"' in subprocess.run(command, capture_output=True, text=True, check=True).stdout
