"""Cloud images of the user, with a boot loader and cloud-init, become machines and nodes."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from k8sfromscratch.lab.providers.libvirt.provider import LibvirtProvider
from k8sfromscratch.lab.spec import ClusterSpec
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.shell import run
from tests.e2e.clusters.conftest import Clusters
from tests.e2e.clusters.conftest import clusters as clusters
from tests.e2e.vm import plain_images
from tests.support.programs import libvirtd

pytestmark = [pytest.mark.vm, pytest.mark.timeout(5400)]


@pytest.fixture(scope="module", autouse=True)
def _libvirt(needs: Callable[..., None], tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    needs("libvirtd", "virsh", "mmdebstrap", "sfdisk", "mcopy", "qemu-system-aarch64", root=True)
    with libvirtd.running(tmp_path_factory.mktemp("libvirt")):
        yield


@pytest.mark.parametrize("firmware", ["bios", "uefi"])
def test_a_cloud_image_becomes_the_configured_machine(tmp_path: Path, firmware: str) -> None:
    values = {"name": "kfsi", "provider": "libvirt", "workers": 0, "cpus": 1, "machine_cidr": "10.87.0.0/24"}
    values |= {"image": str(plain_images.ensure_cloud_image("amd64")), "firmware": firmware, "ip_families": "ipv4,ipv6"}
    provider = LibvirtProvider(ClusterSpec.model_validate(values), ClusterHome(tmp_path))
    (machine,) = provider.spec.machines

    def ssh(command: str) -> str:
        return run(provider.access(machine).argv(command)).strip()

    try:
        provider.ensure(machine)
        assert ssh("hostname; [ -d /sys/firmware/efi ] && echo uefi || echo bios").split() == ["master-1", firmware]
        assert "10.87.0.11 master-1" in ssh("cat /etc/hosts")
        routes = ssh("ip -4 route show default; ip -6 route show default proto static").splitlines()
        assert [route.split()[2] for route in routes] == ["10.87.0.1", "fd00:10:87::1"]
        assert ssh("df --block-size=G --output=size / | tail -1") == "10G"
    finally:
        provider.tear_down()
    assert not any(libvirtd.things("kfsi-").values())


def test_an_arm64_worker_runs_a_pod(clusters: Clusters) -> None:
    pool = {"architecture": "arm64", "image": str(plain_images.ensure_cloud_image("arm64"))}
    cluster = clusters.lab(provider="libvirt", cpus=1, pools={"arm": pool})
    cluster.apply(timeout_s=4500)
    cluster.kubectl(
        "run", "uname", "--image=busybox", "--image-pull-policy=Never", "--restart=Never", "--", "uname", "-m"
    )
    cluster.kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/uname", "--timeout=900s")
    assert cluster.kubectl("logs", "uname") == "aarch64\n"
