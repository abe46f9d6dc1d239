"""pyinfra inventory of `kfs cluster`: the machines in the file KFS_MACHINES, or else the lab in KFS_LAB_FILE."""

import os

from k8sfromscratch.provisioning.cluster.inventory import load_groups
from k8sfromscratch.provisioning.cluster.own_machines import load_machines
from k8sfromscratch.provisioning.model.state_directory import MACHINES_VARIABLE, StateDirectory
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.table import provider_for


def _open_provider() -> Provider:
    """`kfs cluster` has chosen the state directory, and has asked its questions."""
    return provider_for(load_spec(), StateDirectory.of_lab())


masters, workers = load_groups(load_machines if MACHINES_VARIABLE in os.environ else _open_provider)
