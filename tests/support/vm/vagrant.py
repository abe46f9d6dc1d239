"""Helpers that several tests share. Subject: vm, vagrant."""

import os
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.libvirt.box import POOL, Box, add
from tests.support.programs import libvirtd
from tests.support.programs.libvirtd import virsh

PREFIX = "kfsvm"
"""Name and address ranges of the tests' objects, which do not conflict with a lab on the same host."""
OURS = (PREFIX, POOL, "vagrant")
"""Prefixes of the objects that Vagrant may create in libvirt."""


@pytest.fixture(scope="module")
def environment(
    built_box: Box, needs: Callable[..., None], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[dict[str, str]]:
    """Vagrant with separate home and state directories and the box. Afterwards libvirt has its previous state."""
    needs("vagrant", "libvirtd", "virsh", root=True)
    directory = tmp_path_factory.mktemp("vagrant")
    # libvirt runs QEMU as another user, which must read the box's kernel. Only root can read pytest's directories.
    with (
        tempfile.TemporaryDirectory(prefix="k8sfromscratch-vagrant-", dir="/var/tmp") as home,
        libvirtd.running(directory),
    ):
        Path(home).chmod(0o755)
        before = libvirtd.things(*OURS)
        given = {
            **{name: value for name, value in os.environ.items() if not name.startswith("LAB_")},
            "VAGRANT_HOME": home,
            "VAGRANT_DOTFILE_PATH": str(directory / "state"),
            "VAGRANT_CHECKPOINT_DISABLE": "1",
            # Only machines. The nightly run also deploys a cluster on Vagrant's machines.
            "KFS_VAGRANT_HOOKS": "off",
            "LAB_BOX": built_box.name,
            "LAB_DRIVER": "qemu",
            "LAB_NAME": PREFIX,
            "LAB_WORKERS": "0",
            "LAB_MEMORY_MB": "1024",
            "LAB_CPUS": "1",
            "LAB_MACHINE_CIDR": "10.88.77.0/24",
            "LAB_MANAGEMENT_CIDR": "10.88.78.0/24",
        }
        add(given)
        try:
            yield given
        finally:
            vagrant(given | {"LAB_WORKERS": "1"}, "destroy", "-f", check=False)  # also of an interrupted test
            _remove_box_disk(built_box, before)
        assert libvirtd.things(*OURS) == before


def _remove_box_disk(box: Box, before: dict[str, set[str]]) -> None:
    """Removes the box's disk from libvirt's pool, where Vagrant keeps it for further machines, and the pool if the test
    created it. Other new objects stay, because the host's user may have created them meanwhile.
    """
    now = libvirtd.things(*OURS)
    for volume in now["volumes"] - before["volumes"]:
        if volume.startswith(f"{POOL}/{box.name}"):
            virsh("vol-delete", "--pool", POOL, volume.partition("/")[2])
    if POOL in now["pools"] - before["pools"]:
        virsh("pool-destroy", POOL)
        virsh("pool-undefine", POOL)


def vagrant(environment: dict[str, str], *words: str, check: bool = True) -> str:
    done = subprocess.run(
        ["vagrant", *words],
        cwd=ROOT,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=900,
        check=False,
    )
    if check and done.returncode != 0:
        pytest.fail(
            f"vagrant {' '.join(words)} ended with {done.returncode}:\n{done.stderr}{done.stdout}", pytrace=False
        )
    return done.stdout
