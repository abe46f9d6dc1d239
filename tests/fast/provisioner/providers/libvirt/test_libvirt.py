"""What the provider requires of the user's libvirt."""

import pytest

from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.libvirt.provider import LibvirtProvider
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

pytestmark = pytest.mark.timeout(600)


@pytest.mark.parametrize("uri", ["qemu:///session", "qemu+unix:///session?socket=/run/user/1000/libvirt/sock"])
def test_a_users_libvirt_needs_a_bridge(state_directory: StateDirectory, uri: str) -> None:
    with pytest.raises(ProvisioningError, match="cannot create networks: set `libvirt_bridge` to an existing bridge"):
        LibvirtProvider(ClusterSpec(provider="libvirt", libvirt_uri=uri), state_directory).prepare()
