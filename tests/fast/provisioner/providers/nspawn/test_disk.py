"""nspawn machines without a disk of their own."""

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


def test_machines_without_a_disk_share_that_of_the_host(state_directory: StateDirectory) -> None:
    assert not provider_for(ClusterSpec(), state_directory).shares_disk()
    assert provider_for(ClusterSpec(disk_gb=0), state_directory).shares_disk()
    assert not provider_for(ClusterSpec(disk_gb=0, provider="libvirt"), state_directory).shares_disk()
