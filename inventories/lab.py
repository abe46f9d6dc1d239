"""pyinfra inventory of the local lab: `pyinfra inventories/lab.py deploy.py`.

`lab.yaml` in this folder and LAB_* configure the machines and the cluster.
"""

from k8sfromscratch.provisioning.cluster.inventory import load_groups
from k8sfromscratch.provisioning.providers.inventory import open_lab

masters, workers = load_groups(open_lab)
