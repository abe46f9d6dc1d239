"""nspawn machines without a disk of their own."""

from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


def test_machines_without_a_disk_share_that_of_the_host(home: ClusterHome) -> None:
    assert not provider_for(ClusterSpec(), home).shares_disk()
    assert provider_for(ClusterSpec(disk_gb=0), home).shares_disk()
    assert not provider_for(ClusterSpec(disk_gb=0, provider="libvirt"), home).shares_disk()
