"""Virtual machines with their own kernel and cgroup v2, without KVM. They are slow, so `make nightly` runs them and
`make test` does not.
"""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.libvirt import box
from k8sfromscratch.provisioning.providers.libvirt.box import Box
from tests.support.programs import libvirtd


@pytest.fixture(scope="session")
def built_box(needs: Callable[..., None]) -> Box:
    needs("mke2fs", "qemu-img", "qemu-system-x86_64", root=True)
    return box.ensure()


@pytest.fixture(scope="session")
def pyinfra() -> Callable[..., str]:
    """`pyinfra(*words, environment)` runs pyinfra and returns its output. The test fails if the command fails."""

    def run(*words: str, environment: Mapping[str, str], timeout_s: float = 900) -> str:
        done = subprocess.run(
            [sys.executable, "-m", "pyinfra", *words],
            cwd=ROOT,
            env={**os.environ, **environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout + done.stderr

    return run


@pytest.fixture(scope="module")
def image_host(needs: Callable[..., None], tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Runs libvirt on a host that can build and boot `plain_images`."""
    needs("libvirtd", "virsh", "sfdisk", "mcopy", "qemu-system-aarch64", root=True)
    with libvirtd.running(tmp_path_factory.mktemp("libvirt")):
        yield
