"""pyinfra inventory of `kfs cluster`: the machines in the file KFS_MACHINES, or else the lab in KFS_LAB_FILE."""

import os

from k8sfromscratch.provisioning.cluster.home import MACHINES_VARIABLE
from k8sfromscratch.provisioning.cluster.inventory import load_groups
from k8sfromscratch.provisioning.cluster.own_machines import load_machines
from k8sfromscratch.provisioning.providers.table import open_lab

masters, workers = load_groups(load_machines if MACHINES_VARIABLE in os.environ else open_lab)
