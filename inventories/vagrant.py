"""pyinfra inventory of the machines that `vagrant up` has created. `pyinfra inventories/vagrant.py deploy.py` deploys
the cluster again.

The Vagrantfile defines the machines (from `lab.yaml` and LAB_*), and Vagrant reports how to reach them.
"""

from k8sfromscratch.provisioning.cluster.inventory import load_groups
from k8sfromscratch.provisioning.providers.vagrant.provider import open_vagrant_lab

masters, workers = load_groups(open_vagrant_lab)
