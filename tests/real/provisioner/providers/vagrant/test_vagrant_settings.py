"""The real Vagrant accepts the Vagrantfile's settings."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.libvirt import box
from k8sfromscratch.provisioning.shell import run
from tests.support.programs.libvirt_hosts import run_host
from tests.support.provisioner.providers import vagrant_settings

_no_machines = vagrant_settings._no_machines


@pytest.mark.timeout(600)
def test_vagrant_accepts_pools_and_names_what_is_missing(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("vagrant", "libvirtd", "virsh", root=True)

    def vagrant(command: str, **variables: str) -> str:
        variables |= {"VAGRANT_HOME": str(tmp_path / "home"), "VAGRANT_CHECKPOINT_DISABLE": "1", "LAB_DRIVER": "qemu"}
        return run(["vagrant", command], cwd=ROOT, env=os.environ | variables | {"LAB_BOX": box.name()}, timeout_s=300)

    with run_host("a") as host:
        pools = "db: {extra_disks: {data: {size_gb: 2, use: local-volumes}}}"
        assert "validated successfully" in vagrant("validate", LAB_LIBVIRT_URI=host.uri, LAB_POOLS=pools)
        with pytest.raises(CommandFailed, match="`make box` builds one"):
            vagrant("up", LAB_LIBVIRT_URI=host.uri)
        assert host.list_objects() == set()
    with pytest.raises(CommandFailed, match="sudo systemctl start libvirtd"):
        vagrant("up", LAB_LIBVIRT_URI=host.uri)
