"""Seeds that configure a copy of the image as a machine: the same files for containers and virtual machines, for the
latter as a tar archive.
"""

from collections.abc import Callable

import pytest

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import keys, seed
from k8sfromscratch.provisioning.providers.spec import ClusterSpec


@pytest.fixture
def spec(state_directory: StateDirectory, needs: Callable[..., None]) -> ClusterSpec:
    needs("ssh-keygen")
    made = ClusterSpec(workers=1)
    keys.ensure(state_directory, {each.name: str(each.address) for each in made.machines})
    return made


def test_a_machine_gets_its_name_address_and_keys(state_directory: StateDirectory, spec: ClusterSpec) -> None:
    own = seed.files(
        spec,
        state_directory,
        spec.machine("worker-1"),
        {"MACAddress": "52:54:00:00:00:01"},
        name_servers="nameserver 192.0.2.1\n",
    )
    assert own["etc/hostname"] == (0o644, "worker-1\n")
    _, network = own["etc/systemd/network/10-lab.network"]
    assert (
        network.startswith("[Match]\nMACAddress=52:54:00:00:00:01\n")
        and "Address=10.72.1.101/24\nGateway=10.72.1.1\n" in network
    )
    assert "10.72.1.11 master-1\n10.72.1.101 worker-1\n" in own["etc/hosts"][1]
    assert own["etc/ssh/ssh_host_ed25519_key"][0] == 0o600 and "PRIVATE KEY" in own["etc/ssh/ssh_host_ed25519_key"][1]
    assert own["root/.ssh/authorized_keys"][1] == state_directory.ssh_key.with_suffix(".pub").read_text()
