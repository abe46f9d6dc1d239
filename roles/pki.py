"""Role for the cluster's CA, and for the masters' copy of all keys. `provisioning.cluster.pki` lists the certificates."""

from k8sfromscratch.core.lifecycle.keys import format_key_set
from k8sfromscratch.machine_tool.layout import (
    KEYS,
)
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.files import files


@role("PKI")
def pki(machine: Machine) -> None:
    """Creates and renews the certificates, and installs the cluster's CA. Call it on all machines, after `base`."""
    copy = [File(KEYS, format_key_set(machine.pki.keys))] if machine.is_master else []
    files("The cluster's authority", [*copy, machine.pki.authority()])
