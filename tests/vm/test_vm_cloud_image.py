"""Cloud images of the user, with a boot loader and cloud-init, become machines."""

from pathlib import Path

import pytest

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.libvirt.provider import LibvirtProvider
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.shell import run
from tests.support.programs import libvirtd
from tests.vm import plain_images

pytestmark = [pytest.mark.vm, pytest.mark.timeout(2400), pytest.mark.usefixtures("image_host")]


@pytest.mark.parametrize("firmware", ["bios", "uefi"])
def test_a_cloud_image_becomes_the_configured_machine(tmp_path: Path, firmware: str) -> None:
    values = {"name": "kfsi", "provider": "libvirt", "workers": 0, "cpus": 1, "machine_cidr": "10.87.0.0/24"}
    values |= {"image": str(plain_images.ensure_cloud_image("amd64")), "firmware": firmware, "ip_families": "ipv4,ipv6"}
    provider = LibvirtProvider(ClusterSpec.model_validate(values), StateDirectory(tmp_path))
    (machine,) = provider.spec.machines

    def ssh(command: str) -> str:
        return run(provider.access(machine).argv(command)).strip()

    try:
        provider.ensure(machine)
        assert ssh("hostname; [ -d /sys/firmware/efi ] && echo uefi || echo bios").split() == ["master-1", firmware]
        assert "10.87.0.11 master-1" in ssh("cat /etc/hosts")
        assert {"10.87.0.1", "fd00:10:87::1"} <= set(ssh("ip -4 route show default; ip -6 route show default").split())
        assert ssh("df --block-size=G --output=size / | tail -1") == "10G"
    finally:
        provider.tear_down()
    assert not any(libvirtd.things("kfsi-").values())
